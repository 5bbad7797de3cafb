package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

// copyOf writes a copy of a store to a file.
func copyOf(t *testing.T, s *Store) Copy {
	t.Helper()
	path := filepath.Join(t.TempDir(), "copy")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	out := Copy{File: path}
	out.Revision, out.Engine, err = s.Snapshot(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestRestore goes back to a copy twice. Each time the records are as they were, and who watched since another moment
// is told to list again.
func TestRestore(t *testing.T) {
	now := time.Now()
	config := Config{Dir: t.TempDir(), Name: "c", Now: func() time.Time { return now }}
	s, err := Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	put(t, s, "a")
	from := copyOf(t, s)
	put(t, s, "b")
	last := revisionOf(t, s)
	s.Close()
	for range 2 {
		now = now.Add(time.Minute)
		config.Dir = t.TempDir()
		if err := from.Restore(config); err != nil {
			t.Fatal(err)
		}
		config.Existing = true
		s, err = Open(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		if n := hosts(t, s); n != 1 {
			t.Errorf("%d hosts, want that of the copy", n)
		}
		next := revisionOf(t, s)
		if next <= last {
			t.Errorf("revision %d is not above %d", next, last)
		}
		err = s.Watch(t.Context(), last, func([]api.Event) error { return nil })
		if !api.Gone.In(err) {
			t.Errorf("a watch from before: %v", err)
		}
		put(t, s, "c")
		last = revisionOf(t, s)
		s.Close()
	}
	if err := from.Restore(config); err == nil {
		t.Error("a store was restored over another")
	}
}

func revisionOf(t *testing.T, s *Store) (revision int64) {
	t.Helper()
	if err := s.View(t.Context(), func(tx *Tx) error { revision = tx.Revision(); return nil }); err != nil {
		t.Fatal(err)
	}
	return revision
}

func TestRestoreRefuses(t *testing.T) {
	s, err := Open(t.Context(), Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	put(t, s, "a")
	from := copyOf(t, s)
	s.Close()
	newer := from
	short := from
	newer.Engine = "99.0.0"
	if err := newer.Restore(Config{Dir: t.TempDir(), Name: "c"}); !errors.Is(err, errNewer) {
		t.Errorf("a copy of a later release: %v", err)
	}
	if err := os.Truncate(short.File, 20000); err != nil {
		t.Fatal(err)
	}
	err = short.Restore(Config{Dir: t.TempDir(), Name: "c"})
	if err == nil || !strings.Contains(err.Error(), "cannot restore store") {
		t.Errorf("a copy that was cut short: %v", err)
	}
}

// TestExchange interrupts the exchange of two stores after each step. The next start finishes it.
func TestExchange(t *testing.T) {
	open := func(dir string) *Store {
		t.Helper()
		s, err := Open(t.Context(), Config{Dir: dir, Name: "c"})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	move := func(dir, from, to string) {
		t.Helper()
		if err := os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)); err != nil {
			t.Fatal(err)
		}
	}
	for steps := range 4 {
		dir := t.TempDir()
		s := open(dir)
		put(t, s, "a")
		from := copyOf(t, s)
		put(t, s, "b")
		s.Close()
		if err := from.Restore(Config{Dir: filepath.Join(dir, Restored), Name: "c"}); err != nil {
			t.Fatal(err)
		}
		for i, step := range [][2]string{
			{dataDir, replaced}, {Restored + "/" + dataDir, dataDir}, {Restored + "/" + metadataFile, metadataFile},
		} {
			if i < steps {
				move(dir, step[0], step[1])
			}
		}
		for i, want := range []bool{true, false} {
			if done, err := SwapRestored(dir); err != nil || done != want {
				t.Errorf("after %d steps, call %d: %v, %v", steps, i, done, err)
			}
		}
		s = open(dir)
		if n := hosts(t, s); n != 1 {
			t.Errorf("after %d steps: %d hosts", steps, n)
		}
		s.Close()
		if err := PruneReplaced(dir, time.Now().Add(time.Hour)); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(filepath.Join(dir, replaced)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the store before is still there: %v", err)
		}
	}
}

// TestSnapshotNeedsLittleMemory, whatever the size of the store.
func TestSnapshotNeedsLittleMemory(t *testing.T) {
	const megabytes = 16
	s := led(t, t.TempDir())
	defer s.Close()
	for i := range megabytes {
		if _, err := s.client.Put(t.Context(), fmt.Sprint("/large/", i), strings.Repeat("x", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	s.etcd.Server.Backend().ForceCommit()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _, err := s.Snapshot(t.Context(), io.Discard)
	runtime.ReadMemStats(&after)
	if took := (after.TotalAlloc - before.TotalAlloc) >> 20; err != nil || took > megabytes/2 {
		t.Errorf("a copy of %d MiB allocates %d MiB: %v", megabytes, took, err)
	}
}
