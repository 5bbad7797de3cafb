package sparse

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// memory is a disk that panics at a write beyond its end.
type memory []byte

func (m memory) WriteAt(p []byte, offset int64) (int, error) {
	return copy(m[offset:offset+int64(len(p))], p), nil
}

func read(stream []byte) (map[string]memory, *Trailer, error) {
	disks := map[string]memory{}
	end, err := Read(bytes.NewReader(stream), func(name string, size int64) (io.WriterAt, error) {
		if size > 8<<20 {
			return nil, errors.New("too large")
		}
		disks[name] = make(memory, size)
		return disks[name], nil
	})
	return disks, end, err
}

func example() []byte {
	var stream bytes.Buffer
	w := &Writer{To: &stream}
	w.KeepAlive()
	w.Disk("a", 6)
	w.WriteAt([]byte("old"), 3)
	w.WriteAt([]byte("ne"), 2)
	w.Disk("b", 1)
	w.End(Trailer{Consistency: "frozen", Files: map[string][]byte{"f": {1}}})
	return stream.Bytes()
}

func TestOnlyCompleteStreamsAreRead(t *testing.T) {
	stream := example()
	disks, end, err := read(stream)
	if err != nil || string(disks["a"]) != "\x00\x00neld" || len(disks["b"]) != 1 || len(end.Files["f"]) != 1 {
		t.Fatalf("got %q, %+v, %v", disks, end, err)
	}
	for n := range stream {
		if _, _, err := read(stream[:n]); !errors.Is(err, ErrInterrupted) {
			t.Fatalf("its first %d bytes: got %v", n, err)
		}
	}
}

func TestFileIsSentWithoutZeros(t *testing.T) {
	want := make(memory, 5<<20+3)
	want[len(want)-1] = 2
	want[1<<20+1] = 1
	path := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(path, want, 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var stream bytes.Buffer
	w := &Writer{To: &stream}
	err = errors.Join(w.File(t.Context(), "a", file, int64(len(want))), w.End(Trailer{}))
	disks, _, readErr := read(stream.Bytes())
	if err != nil || readErr != nil || !bytes.Equal(disks["a"], want) || stream.Len() > 2<<20 {
		t.Fatalf("the stream has %d bytes: %v, %v", stream.Len(), err, readErr)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(example())
	f.Add([]byte("\x00\x00\x00\x0c{\"length\":1}x"))
	f.Add(bytes.Replace(example(), []byte(`"offset":3`), []byte(`"offset":4`), 1))
	f.Fuzz(func(t *testing.T, stream []byte) {
		if _, end, err := read(stream); (end == nil) == (err == nil) {
			t.Fatalf("got %v and %v", end, err)
		}
	})
}
