package erase

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"roost/images/disk"
)

func TestDisk(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	err := errors.Join(os.WriteFile(path, bytes.Repeat([]byte{1}, 5<<20), 0o600), Disk(path, func(_, _ int64) {
		if now, _ := os.ReadFile(path); now[0] != 1 {
			t.Error("the label was erased before the data")
		}
	}))
	if got, _ := os.ReadFile(path); err != nil || !bytes.Equal(got, make([]byte, 5<<20)) {
		t.Errorf("the disk is not blank: %v", err)
	}
}

func TestSystem(t *testing.T) {
	layout := disk.Layout{ESP: 1 << 20, Slot: 1 << 20, Verity: 1 << 20}
	size := layout.MinSize()
	path := filepath.Join(t.TempDir(), "disk")
	table, err := layout.Table(size, 512, []byte("seed"))
	f, failed := os.Create(path)
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	state, _ := table.Find(disk.State)
	_, err = f.WriteAt(bytes.Repeat([]byte{1}, int(state.Size)), state.Offset)
	err = errors.Join(err, f.Truncate(size), table.Write(f, size), System(path, "note", func(_, _ int64) {
		now, _ := os.ReadFile(path)
		_, err := disk.Read(f, size)
		err = errors.Join(err, os.WriteFile(path+"7", now[state.Offset:][:block], 0o600))
		if note, begun := Begun(path + "7"); err != nil || !begun || note != "note" {
			t.Error("the erasure would not continue after a power cut")
		}
	}))
	if got, _ := os.ReadFile(path); err != nil || len(bytes.Trim(got, "\x00")) > 0 {
		t.Errorf("the disk is not blank: %v", err)
	}
}
