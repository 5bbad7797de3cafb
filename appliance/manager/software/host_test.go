package software

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/linux"
	"roost/images/durable"
	"roost/updater/boot"
)

// TestCrashNotes tells records of this failure from those that were there before.
func TestCrashNotes(t *testing.T) {
	root := t.TempDir()
	put := func(name, text string) {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	state, err := durable.Open(filepath.Join(root, "state"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	h := &Host{Machine: linux.Machine{Root: root}, State: state}
	put("var/lib/systemd/pstore/1/dmesg.txt", "an old panic")
	if err := h.Begin(); err != nil {
		t.Fatal(err)
	}
	if found, err := h.Evidence(t.Context(), "none"); err != nil || len(found.Pstore) != 0 {
		t.Errorf("before the crash: %q %v", found.Pstore, err)
	}
	put("var/lib/systemd/pstore/2/dmesg.txt", "a new panic")
	for range 2 { // gathering may run twice
		if found, err := h.Evidence(t.Context(), "none"); err != nil || len(found.Pstore) != 1 ||
			found.Pstore[0] != "a new panic" {
			t.Errorf("after the crash: %q %v", found.Pstore, err)
		}
	}
}

// TestGatesDoNotCountAnOutage checks the uptime that the update engine compares with the time limit of the gates.
func TestGatesDoNotCountAnOutage(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"proc/sys/kernel/random/boot_id": "b1",
		"proc/uptime":                    "1000 0",
		"proc/1/stat":                    "1 (systemd) S" + strings.Repeat(" 0", 49),
	} {
		if err := linux.Replace(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	h := &Host{Machine: linux.Machine{Root: root}, Vars: boot.Variables{Dir: root}, Kept: 10 * time.Second}
	for held, want := range map[time.Duration]time.Duration{0: 990 * time.Second, 15 * time.Minute: 100 * time.Second} {
		h.HeldUntil = func(time.Duration) time.Duration { return held }
		if facts, err := h.Facts(t.Context()); err != nil || facts.Uptime != want {
			t.Errorf("held until %v: the uptime is %v, want %v: %v", held, facts.Uptime, want, err)
		}
	}
}
