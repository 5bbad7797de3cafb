package pack

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/gob"
	"io"
	"os"
)

// frameTag identifies bytes by their GMAC, which is over ten times as fast as SHA-256 without SHA instructions.
// Without the cache's random key, no one can craft two inputs with the same tag.
type frameTag [16]byte

// frameInfo describes one frame of a transport copy.
type frameInfo struct {
	Plain, Packed frameTag // tags of its content, and of the frame
	Offset, Size  int64    // position of the frame
	Leaves        []byte   // dm-verity digests of its content
}

// frameIndex lists the frames of a transport copy.
type frameIndex struct {
	Key    [16]byte // key of the tags
	Frames []frameInfo
}

// frameCache is the previous transport copy of an image with the same name. The next build reuses its frames and
// their digests where the content is unchanged. That saves most of the work after a small change and does not affect
// the output, because both depend only on the content and the name.
type frameCache struct {
	file *os.File // nil if the cache is empty
	key  [16]byte
	mac  cipher.AEAD
	at   map[frameTag]frameInfo // frames by content
}

// framesOutput is the output of the root image's step that has its frameIndex.
const framesOutput = "frames"

// openFrameCache returns the frame cache with that name. It is empty if there is no usable one.
func (s stages) openFrameCache(name string) *frameCache {
	file, index, err := s.readFrames(name)
	if err != nil {
		return emptyFrameCache()
	}
	return newFrameCache(file, index)
}

func (s stages) readFrames(name string) (packed *os.File, index frameIndex, err error) {
	at, err := s.cache.Entry(Section, name)
	if err != nil {
		return nil, index, err
	}
	key, err := os.ReadFile(at)
	if err != nil {
		return nil, index, err
	}
	files, _, err := s.find(string(key))
	if err == nil {
		err = files[framesOutput].Check()
	}
	if err != nil {
		return nil, index, err
	}
	f, err := os.Open(files[framesOutput].Path)
	if err != nil {
		return nil, index, err
	}
	defer f.Close()
	if err := gob.NewDecoder(f).Decode(&index); err != nil {
		return nil, index, err
	}
	packed, err = os.Open(files["zst"].Path)
	return packed, index, err
}

func emptyFrameCache() *frameCache {
	var index frameIndex
	rand.Read(index.Key[:])
	return newFrameCache(nil, index)
}

func newFrameCache(file *os.File, index frameIndex) *frameCache {
	block, _ := aes.NewCipher(index.Key[:]) // both fail only for other sizes
	mac, _ := cipher.NewGCM(block)
	c := &frameCache{file: file, key: index.Key, mac: mac, at: map[frameTag]frameInfo{}}
	for _, f := range index.Frames {
		c.at[f.Plain] = f
	}
	return c
}

// saveFrameCache records the outputs of the step key as the frame cache with that name.
func (s stages) saveFrameCache(name, key string) error {
	return s.cache.PutEntry(Section, name, func(w io.Writer) error { _, err := io.WriteString(w, key); return err })
}

// tag can use a constant nonce, because tags are stored only beside their key.
func (c *frameCache) tag(b []byte) frameTag {
	return frameTag(c.mac.Seal(nil, make([]byte, c.mac.NonceSize()), nil, b))
}

// get returns the frame for a content, or nil if it is missing or damaged.
func (c *frameCache) get(plain frameTag) ([]byte, frameInfo) {
	f, ok := c.at[plain]
	if !ok {
		return nil, f
	}
	packed := make([]byte, f.Size)
	if _, err := c.file.ReadAt(packed, f.Offset); err != nil || c.tag(packed) != f.Packed {
		return nil, f
	}
	return packed, f
}

func (c *frameCache) Close() error {
	if c.file == nil {
		return nil
	}
	return c.file.Close()
}
