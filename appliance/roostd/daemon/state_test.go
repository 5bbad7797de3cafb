package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/linux"
	"roost/images"
	"roost/images/durable"
	"roost/updater/snapshot"
)

// TestState boots a machine, with real files, into a new release and back.
func TestState(t *testing.T) {
	for _, origin := range []string{"disk", "container"} {
		t.Run(origin, func(t *testing.T) { testState(t, origin) })
	}
}

// testState takes a machine that is installed to a release that changes its state, and back.
func testState(t *testing.T, installed string) {
	root := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		path := filepath.Join(root, name)
		if err := errors.Join(
			os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600),
		); err != nil {
			t.Fatal(err)
		}
	}
	boots := 0
	boot := func(origin, rootHash string) {
		t.Helper()
		boots++
		write("proc/sys/kernel/random/boot_id", fmt.Sprintln(boots))
		write("run/roost/boot.json", fmt.Sprintf(`{"origin":%q,"rootHash":%q,"disk":"/dev/vda"}`, origin, rootHash))
		if err := State(root, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
	}
	database := func() string {
		t.Helper()
		b, err := os.ReadFile(filepath.Join(root, "var/lib/db/table"))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	write(images.ComponentsPath, `[{"name":"db","state":[{"path":"/var/lib/db","rollback":"restore"},{"path":"/var/cache/db","rollback":"drop"}]}]`)
	write("var/lib/db/table", "one")
	boot(installed, "one")
	journal, err := durable.Open(filepath.Join(root, linux.StateDir), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	store, err := openSnapshots(root, &linux.Boot{Origin: installed}, journal, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Prepare(
		snapshot.Release{RootHash: "one", Version: "1"}, snapshot.Release{RootHash: "two", Version: "2"},
	); err != nil {
		t.Fatal(err)
	}
	for _, origin := range []string{"network", "iso"} {
		boot(origin, "two")
		if r, err := store.Record(); err != nil || r.Phase != snapshot.Wanted {
			t.Errorf("%s: %+v, %v", origin, r, err)
		}
	}
	boot(installed, "two")
	write("var/lib/db/table", "two")
	write("var/lib/db/new", "two")
	write("var/cache/db/x", "two")
	boot(installed, "two")
	if got := database(); got != "two" {
		t.Errorf("the new release finds %q", got)
	}
	vars := variables(root, &linux.Boot{Origin: installed})
	if err := errors.Join(os.MkdirAll(vars.Dir, 0o755), vars.SetStarted("edge_2_with_addons+1-1.efi")); err != nil {
		t.Fatal(err)
	}
	boot(installed, "two")
	if got := database(); got != "two" {
		t.Errorf("a trial of kernel add-ons finds %q", got)
	}
	if err := vars.SetStarted("edge_2+0-2.efi"); err != nil {
		t.Fatal(err)
	}
	boot(installed, "two")
	if got := database(); got != "one" {
		t.Errorf("the second try of a trial finds %q", got)
	}
	write("var/lib/db/table", "two")
	if err := vars.SetStarted("edge_1.efi"); err != nil {
		t.Fatal(err)
	}
	boot(installed, "one")
	if got := database(); got != "one" {
		t.Errorf("the old release finds %q", got)
	}
	for _, name := range []string{"var/lib/db/new", "var/cache/db"} {
		if linux.Exists(filepath.Join(root, name)) {
			t.Errorf("the old release finds %s", name)
		}
	}
	if err := store.Tidy(); err != nil || linux.Exists(filepath.Join(root, snapshotDir)) {
		t.Errorf("copies stay: %v", err)
	}
}

func TestKeptFor(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, "run/roost"), 0o755); err != nil {
		t.Fatal(err)
	}
	if got := readSnapshotTime(root); got != 0 {
		t.Error(got)
	}
	if err := writeSnapshotTime(root, 1600*time.Millisecond); err != nil || readSnapshotTime(root) != 2*time.Second {
		t.Error(err, readSnapshotTime(root))
	}
	if err := os.WriteFile(filepath.Join(root, snapshotTimeFile), []byte("-5"), 0o600); err != nil ||
		readSnapshotTime(root) != 0 {
		t.Error(err, readSnapshotTime(root))
	}
}
