package rootfs

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"runtime"
	"sync"
)

// Hasher computes the hash tree of the root image written to it, using all CPUs. It keeps the tree in memory, which
// takes 0.8% of the image size.
type Hasher struct {
	salt    []byte
	uuid    [16]byte
	pending []byte // data of at most one chunk
	leaves  []*[blockSize]byte
	size    int64
	slots   chan struct{} // one for each chunk being hashed
	free    sync.Pool
	work    sync.WaitGroup
}

// NewHasher returns a Hasher. salt has at most 256 bytes; salt and uuid are put into the superblock.
func NewHasher(salt []byte, uuid [16]byte) *Hasher {
	return &Hasher{salt: salt, uuid: uuid, slots: make(chan struct{}, runtime.GOMAXPROCS(0))}
}

// Write hashes the next bytes of the image. It never fails.
func (h *Hasher) Write(p []byte) (int, error) {
	n := len(p)
	h.size += int64(n)
	for len(p) > 0 {
		if h.pending == nil {
			h.pending = h.buffer()
		}
		take := min(len(p), chunkSize-len(h.pending))
		h.pending = append(h.pending, p[:take]...)
		p = p[take:]
		if len(h.pending) == chunkSize {
			h.dispatch()
		}
	}
	return n, nil
}

func (h *Hasher) buffer() []byte {
	if b, ok := h.free.Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, chunkSize)
}

// dispatch hashes the pending chunk in a goroutine. Its digests fill exactly one leaf block.
func (h *Hasher) dispatch() {
	chunk := h.pending
	leaf := new([blockSize]byte)
	h.pending = nil
	h.leaves = append(h.leaves, leaf)
	h.slots <- struct{}{}
	h.work.Go(func() {
		hashBlocks(newBlockHash(h.salt), chunk, leaf[:])
		h.free.Put(&chunk)
		<-h.slots
	})
}

// Tree is the finished hash tree of a root image.
type Tree struct {
	Superblock
	root   [digestSize]byte
	levels [][]byte // leaves first
}

// Tree waits for hashing to finish and returns the tree. The image size must be a multiple of the block size, and at
// least two blocks. The Hasher cannot be used afterwards.
func (h *Hasher) Tree() (*Tree, error) {
	if len(h.pending) > 0 {
		h.dispatch()
	}
	h.work.Wait()
	if h.size%blockSize != 0 {
		return nil, fmt.Errorf("cannot hash root image: %d bytes are not full blocks", h.size)
	}
	level := make([]byte, 0, len(h.leaves)*blockSize)
	for _, leaf := range h.leaves {
		level = append(level, leaf[:]...)
	}
	return NewTree(h.salt, h.uuid, level[:h.size/blockSize*digestSize])
}

// Leaves returns the digests of consecutive blocks of a root image. They do not depend on the position of the blocks.
func Leaves(salt, blocks []byte) []byte {
	out := make([]byte, (len(blocks)+blockSize-1)/blockSize*digestSize)
	hashBlocks(newBlockHash(salt), blocks, out)
	return out
}

// NewTree returns the tree above the [Leaves] of an entire image, and takes ownership of them.
func NewTree(salt []byte, uuid [16]byte, leaves []byte) (*Tree, error) {
	t := &Tree{Superblock: Superblock{UUID: uuid, DataBlocks: int64(len(leaves) / digestSize), Salt: salt}}
	if t.DataBlocks < 2 {
		return nil, errors.New("cannot hash root image: it has fewer than two blocks")
	}
	if len(salt) > maxSalt {
		return nil, errors.New("cannot hash root image: salt is longer than 256 bytes")
	}
	level := append(leaves, make([]byte, -len(leaves)&(blockSize-1))...)
	b := newBlockHash(salt)
	for {
		t.levels = append(t.levels, level)
		if len(level) == blockSize {
			break
		}
		blocks := len(level) / blockSize
		above := make([]byte, (blocks+perBlock-1)/perBlock*blockSize)
		hashBlocks(b, level, above)
		level = above
	}
	hashBlocks(b, level, t.root[:])
	return t, nil
}

// RootHash returns the root digest in lower-case hexadecimal.
func (t *Tree) RootHash() string { return hex.EncodeToString(t.root[:]) }

// WriteTo writes the verity data: superblock, then the tree from the top.
func (t *Tree) WriteTo(w io.Writer) (int64, error) {
	super := make([]byte, blockSize)
	copy(super, t.encode())
	n, err := w.Write(super)
	written := int64(n)
	for i := len(t.levels) - 1; i >= 0 && err == nil; i-- {
		n, err = w.Write(t.levels[i])
		written += int64(n)
	}
	return written, err
}

// blockHash hashes blocks sequentially.
type blockHash struct {
	hash.Hash
	salt []byte
}

func newBlockHash(salt []byte) blockHash { return blockHash{sha256.New(), salt} }

// sum appends the digest of one block to out.
func (h blockHash) sum(block, out []byte) []byte {
	h.Reset()
	h.Write(h.salt)
	h.Write(block)
	return h.Sum(out)
}

// hashBlocks puts the digest of each block of data into out, which is long enough.
func hashBlocks(h blockHash, data, out []byte) {
	out = out[:0]
	for len(data) > 0 {
		n := min(blockSize, len(data))
		out = h.sum(data[:n], out)
		data = data[n:]
	}
}
