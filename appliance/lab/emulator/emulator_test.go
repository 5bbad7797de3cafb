package emulator

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/lab"
	"roost/builder"
)

// TestPrepared: an emulator that is there already is not unpacked again; it goes where the computer's own is as fast.
func TestPrepared(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, lab.Emulator)
	bin := filepath.Join(dir, "qemu", "usr", "bin")
	unaffected, err := os.ReadFile("/bin/true")
	if err := errors.Join(err, os.MkdirAll(bin, 0o755),
		os.WriteFile(filepath.Join(bin, lab.Emulator), unaffected, 0o755),
		os.WriteFile(program, []byte("#!/bin/sh\n"), 0o755)); err != nil {
		t.Fatal(err)
	}
	unpacked, err := Prepare(t.Context(), dir,
		func(func(*builder.Builder) error) error { return errors.New("it unpacks") })
	if err != nil {
		t.Fatal(err)
	}
	slow := lab.Slow(t.Context(), filepath.Join("/usr/bin", lab.Emulator))
	if _, err := os.Stat(program); unpacked != slow || (err == nil) != slow {
		t.Errorf("with an own emulator that is slow %v: there is one %v, and %v", slow, unpacked, err)
	}
}
