package pack

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// content is data as in root images: half of it compresses.
func content(seed uint64, size int) []byte {
	random, out := rand.NewChaCha8([32]byte{byte(seed)}), make([]byte, size)
	random.Read(out)
	for at := 0; at < size; at += 8 {
		copy(out[at:min(at+4, size)], "edge")
	}
	return out
}

// packed returns the transport copy of b and its frames. It is written in pieces of a size that fits nothing.
func packed(t *testing.T, b []byte, known *frameCache) ([]byte, []frameInfo) {
	t.Helper()
	var out bytes.Buffer
	w, err := newFrameWriter(&out, known)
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
	return out.Bytes(), w.made
}

// stored puts a transport copy on a shelf.
func stored(t *testing.T, b []byte, frames []frameInfo) *frameCache {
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

// TestFramesMove puts some blocks before and into an image: all but the frames around them are found on the shelf, and
// the copy is the one that is made without a shelf. A damaged shelf changes nothing.
func TestFramesMove(t *testing.T) {
	old := content(1, 80<<20)
	oldPacked, oldFrames := packed(t, old, nil)
	added := content(2, 3*cutBlock)
	next := bytes.Join([][]byte{added, old[:40<<20], added, old[40<<20:]}, nil)
	want, frames := packed(t, next, nil)

	shelf := stored(t, oldPacked, oldFrames)
	found := 0
	for _, f := range frames {
		if shelf.get([32]byte(f.Plain)) != nil {
			found++
		}
	}
	if found < len(frames)-6 || len(frames) < 10 {
		t.Errorf("%d of %d frames are on the shelf", found, len(frames))
	}
	if got, _ := packed(t, next, shelf); !bytes.Equal(got, want) {
		t.Error("the shelf changes the copy")
	}
	for at := range oldPacked {
		if at%1000 == 0 {
			oldPacked[at] ^= 1
		}
	}
	if got, _ := packed(t, next, stored(t, oldPacked, oldFrames)); !bytes.Equal(got, want) {
		t.Error("a damaged shelf changes the copy")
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

// TestFramesStay holds what frames of earlier builds look like. When an update of the compressor changes it, count up
// the versions in the keys of the steps that use it: else a release depends on what was in the cache.
func TestFramesStay(t *testing.T) {
	b, _ := packed(t, content(3, 1<<20), nil)
	if got, want := hex.EncodeToString(sum(b)),
		"87dd2ed8487007a0dba6911d01327e8f9e7cbed2f413a956c4f3eba748ed51f1"; got != want {
		t.Errorf("the compressed sample has the digest %s, want %s", got, want)
	}
}
