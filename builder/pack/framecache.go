package pack

import (
	"bytes"
	"encoding/json"
	"hash/crc32"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"

	"roost/images/frame"
)

// frameInfo describes one frame of a transport copy.
type frameInfo struct {
	Plain  uint32 `json:"plainCRC"`  // CRC of its content
	Packed uint32 `json:"packedCRC"` // CRC of the frame
	Size   int64  `json:"size"`      // bytes of the frame
}

// frameCache is the previous transport copy of an image with the same name. The next build reuses its frames where the
// content is unchanged. That saves most of the work after a small change and does not affect the output, because a
// frame depends only on its content. A nil frameCache is empty.
type frameCache struct {
	file    *os.File
	decoder *zstd.Decoder
	at      map[uint32]frameLocation // by the CRC of the content
}

type frameLocation struct {
	offset int64
	frame  frameInfo
}

// framesOutput is the output of the root image's step that lists the frames of its transport copy.
const framesOutput = "frames"

// openFrameCache returns the frame cache with that name, or nil if there is no usable one.
func (s stages) openFrameCache(name string) *frameCache {
	at, err := s.cache.Entry(Section, name)
	if err != nil {
		return nil
	}
	key, err := os.ReadFile(at)
	if err != nil {
		return nil
	}
	files, _, err := s.find(string(key))
	if err != nil {
		return nil
	}
	text, err := os.ReadFile(files[framesOutput].Path)
	if err != nil {
		return nil
	}
	var frames []frameInfo
	if json.Unmarshal(text, &frames) != nil {
		return nil
	}
	file, err := os.Open(files["zst"].Path)
	if err != nil {
		return nil
	}
	return newFrameCache(file, frames)
}

// newFrameCache indexes the concatenated frames in file.
func newFrameCache(file *os.File, frames []frameInfo) *frameCache {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0))
	if err != nil {
		file.Close()
		return nil
	}
	out := &frameCache{file: file, decoder: decoder, at: make(map[uint32]frameLocation, len(frames))}
	offset := int64(0)
	for _, f := range frames {
		if f.Size > 0 && f.Size <= 2*frame.Max {
			out.at[f.Plain] = frameLocation{offset, f}
		}
		offset += f.Size
	}
	return out
}

// saveFrameCache records the outputs of the step key as the frame cache with that name.
func (s stages) saveFrameCache(name, key string) error {
	return s.cache.PutEntry(Section, name, func(w io.Writer) error { _, err := io.WriteString(w, key); return err })
}

// get returns the frame for content with that CRC, or nil if it is missing or damaged. It decompresses the frame into
// scratch to compare it, which is exact and, on CPUs without SHA instructions, faster than hashing the content.
func (s *frameCache) get(plain []byte, crc uint32, scratch []byte) []byte {
	if s == nil {
		return nil
	}
	p, ok := s.at[crc]
	if !ok {
		return nil
	}
	packed := make([]byte, p.frame.Size)
	if _, err := s.file.ReadAt(packed, p.offset); err != nil || crc32.ChecksumIEEE(packed) != p.frame.Packed {
		return nil
	}
	if content, err := s.decoder.DecodeAll(packed, scratch); err != nil || !bytes.Equal(content, plain) {
		return nil
	}
	return packed
}

func (s *frameCache) Close() error {
	if s == nil {
		return nil
	}
	s.decoder.Close()
	return s.file.Close()
}
