package firmware

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
)

// update returns a valid update of length bytes, with the given sizes in its header.
func update(data, total uint32, length int) []byte {
	b := make([]byte, length)
	for at, word := range map[int]uint32{0: 1, 16: -(2 + data + total), 20: 1, 28: data, 32: total} {
		binary.LittleEndian.PutUint32(b[at:], word)
	}
	return b
}

func TestIntelUpdates(t *testing.T) {
	old := update(0, 0, 2048)
	recent := update(976, 1024, 1024)
	if got, err := intelUpdates(slices.Concat(old, recent)); err != nil ||
		!slices.EqualFunc(got, [][]byte{old, recent}, bytes.Equal) {
		t.Errorf("got %d updates, %v", len(got), err)
	}
	for name, b := range map[string][]byte{
		"truncated":     recent[:1000],
		"trailing data": slices.Concat(recent, []byte("\n")),
		"flipped bit":   slices.Concat(recent[:1023], []byte{1}),
		"no total size": update(976, 0, 1024),
	} {
		if _, err := intelUpdates(b); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func FuzzIntelUpdates(f *testing.F) {
	f.Add(update(16, 64, 64))
	f.Fuzz(func(t *testing.T, b []byte) {
		if updates, err := intelUpdates(b); err == nil && !bytes.Equal(slices.Concat(updates...), b) {
			t.Error("the updates do not add up to the file")
		}
	})
}
