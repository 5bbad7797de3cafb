package pack

import (
	"bytes"
	"cmp"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"

	"roost/images/frame"
	"roost/images/rootfs"
)

// content is data as in root images: half of it compresses.
func content(seed uint64, size int) []byte {
	random := rand.NewChaCha8([32]byte{byte(seed)})
	out := make([]byte, size)
	random.Read(out)
	for at := 0; at < size; at += 8 {
		copy(out[at:min(at+4, size)], "edge")
	}
	return out
}

// packed returns the transport copy of b and its frames. It is written in pieces of a size that fits nothing.
func packed(t *testing.T, b []byte, known *frameCache) ([]byte, frameIndex) {
	t.Helper()
	var out bytes.Buffer
	w, err := newFrameWriter(&out, []byte("salt"), cmp.Or(known, emptyFrameCache()))
	if err != nil {
		t.Fatal(err)
	}
	for rest := b; len(rest) > 0; {
		n := min(len(rest), 1_234_567)
		w.Write(rest[:n])
		rest = rest[n:]
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(w.leaves(), rootfs.Leaves([]byte("salt"), b)) {
		t.Error("the digests of the blocks are wrong")
	}
	return out.Bytes(), w.made
}

// stored puts a transport copy into a frame cache.
func stored(t *testing.T, b []byte, frames frameIndex) *frameCache {
	t.Helper()
	path := filepath.Join(t.TempDir(), "zst")
	if err := os.WriteFile(path, b, 0o644); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	s := newFrameCache(file, frames)
	t.Cleanup(func() { s.Close() })
	return s
}

// TestFramesMove puts some blocks before and into an image: all but the frames around them are found in the cache, and
// the copy is the one that is made without a cache. A damaged cache changes nothing.
func TestFramesMove(t *testing.T) {
	old := content(1, 80<<20)
	oldPacked, oldFrames := packed(t, old, nil)
	added := content(2, 3*frame.Block)
	next := bytes.Join([][]byte{added, old[:40<<20], added, old[40<<20:]}, nil)
	want, _ := packed(t, next, nil)

	cache := stored(t, oldPacked, oldFrames)
	got, index := packed(t, next, cache)
	frames := index.Frames
	found := 0
	for _, f := range frames {
		if _, ok := cache.at[f.Plain]; ok {
			found++
		}
	}
	if found < len(frames)-6 || len(frames) < 10 {
		t.Errorf("%d of %d frames are in the cache", found, len(frames))
	}
	if !bytes.Equal(got, want) {
		t.Error("the cache changes the copy")
	}
	for at := range oldPacked {
		if at%1000 == 0 {
			oldPacked[at] ^= 1
		}
	}
	if got, _ := packed(t, next, stored(t, oldPacked, oldFrames)); !bytes.Equal(got, want) {
		t.Error("a damaged cache changes the copy")
	}
	decoder, err := zstd.NewReader(bytes.NewReader(want))
	if err != nil {
		t.Fatal(err)
	}
	defer decoder.Close()
	var plain bytes.Buffer
	if _, err := decoder.WriteTo(&plain); err != nil || !bytes.Equal(plain.Bytes(), next) {
		t.Errorf("the copy holds %d bytes that are not the image's %d: %v", plain.Len(), len(next), err)
	}
}

// TestFrameCacheCompares checks that a frame is reused for its content, and not if one bit differs.
func TestFrameCacheCompares(t *testing.T) {
	plain := content(1, frame.Block)
	want, frames := packed(t, plain, nil)
	cache := stored(t, want, frames)
	if got, _ := cache.get(cache.tag(plain)); !bytes.Equal(got, want) {
		t.Error("the frame is not reused")
	}
	plain[100] ^= 1
	if got, _ := cache.get(cache.tag(plain)); got != nil {
		t.Error("the frame is reused for other content")
	}
}

// TestFramesMatchDepot checks that a depot can reproduce the builder's transport copy from its content.
func TestFramesMatchDepot(t *testing.T) {
	for _, size := range []int{1, frame.Min, 3*frame.Max + 5} {
		plain := content(3, size)
		built, _ := packed(t, plain, nil)
		if rebuilt, err := io.ReadAll(frame.Compress(bytes.NewReader(plain))); !bytes.Equal(built, rebuilt) {
			t.Errorf("%d bytes: the copies differ: %v", size, err)
		}
	}
}
