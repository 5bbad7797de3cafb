package repository

import (
	"bytes"
	"errors"
	"syscall"
	"testing"
)

// failingWriter fails at an offset, and counts its writes.
type failingWriter struct{ at, writes int64 }

func (d *failingWriter) WriteAt(p []byte, offset int64) (int, error) {
	d.writes++
	if offset == d.at {
		return 0, syscall.EIO
	}
	return len(p), nil
}

func TestFailedWriteEndsRestore(t *testing.T) {
	const chunks = 3
	s := inDirectory(t)
	s.chunkSize = SmallChunkSize
	data := make([]byte, chunks*ChunkSize)
	s.random.Read(data)
	disk := Disk{Name: "disk", Size: int64(len(data)), Data: bytes.NewReader(data)}
	b := must(s.Save(t.Context(), &Item{Name: "vm/1", Disks: []Disk{disk}}))
	for i := range int64(chunks) {
		to := &failingWriter{at: i * ChunkSize}
		if err := s.ReadDisk(t.Context(), b, "disk", to); !errors.Is(err, syscall.EIO) || to.writes != i+1 {
			t.Errorf("chunk %d fails: got %v after %d writes", i, err, to.writes)
		}
	}
}
