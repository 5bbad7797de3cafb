package repository

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
)

// TestStream sends a disk of several groups in order, and then overwrites and discards ranges in any order.
func TestStream(t *testing.T) {
	s := inDirectory(t)
	random := rand.New(rand.NewPCG(1, 2))
	s.fill(2*groupSize*testChunk + 100)
	var failure error
	item := &Item{Name: "claim/a", Time: day, Stream: func(open func(string, int64) (io.WriterAt, error)) error {
		disk := must(open("b", int64(len(s.data))))
		must(disk.WriteAt(s.data, 0))
		for i := range 100 {
			s.change(random.IntN(len(s.data)), random.IntN(3*testChunk), i%2 == 0)
			last := s.writes[len(s.writes)-1]
			must(disk.WriteAt(s.data[last[0]:][:last[1]], last[0]))
		}
		must(open("a", 1))
		return failure
	}}
	b := must(s.Save(t.Context(), item))
	got := make([]byte, len(s.data))
	to := writerAt(func(p []byte, at int64) error { copy(got[at:], p); return nil })
	check(t, s.ReadDisk(t.Context(), b, "b", to))
	check(t, s.Verify(t.Context(), b))
	if !bytes.Equal(got, s.data) || len(b.Disks) != 2 || b.Disks[0].Name != "b" {
		t.Fatalf("the backup differs: %+v", b)
	}
	failure = errors.New("truncated")
	_, err := s.Save(t.Context(), item)
	wantError(t, err, "truncated")
	if len(must(s.List(t.Context(), ""))) != 1 {
		t.Fatal("a stream that has failed has become a backup")
	}
}
