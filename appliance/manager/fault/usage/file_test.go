package usage

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

func reload(t *testing.T, dir string) (h *history, f *file, damaged int) {
	t.Helper()
	h = newHistory()
	f = &file{dir: dir}
	damaged, err := f.load(h)
	if err != nil {
		t.Fatal(err)
	}
	return h, f, damaged
}

// TestFileStaysSmall saves a host with a full year and the longest names, until the file has been compacted.
func TestFileStaysSmall(t *testing.T) {
	name := strings.Repeat("x", maxName)
	r := rand.New(rand.NewPCG(1, 1))
	h := newHistory()
	f := &file{dir: t.TempDir()}
	m := marks{api.Critical, name, name}
	fillYear(h, name, m)
	now := noon
	size := int64(0)
	compacted := false
	for round := 0; !compacted; round++ {
		for range 60 {
			now = now.Add(time.Minute)
			h.add(name, now, noise(r), m)
		}
		if err := f.save(h); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(filepath.Join(f.dir, fileName))
		if err != nil {
			t.Fatal(err)
		}
		if size+info.Size() > 1200_000 || round > 100 { // the old and the new file exist together
			t.Fatalf("round %d: the file grows from %d to %d bytes", round, size, info.Size())
		}
		compacted = info.Size() < size
		if compacted {
			t.Logf("compacted from %d to %d bytes", size, info.Size())
		}
		size = info.Size()
		if loaded, _, damaged := reload(t, f.dir); text(loaded) != text(h) || damaged > 0 {
			t.Fatalf("round %d: the file differs from the history", round)
		}
	}
}

// TestDamageLosesOnlyItsRows damages the file as power cuts and bad disks do.
func TestDamageLosesOnlyItsRows(t *testing.T) {
	h := newHistory()
	fillYear(h, "a", marks{})
	good := text(h)
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 0))
		b := []byte(good)
		dir := t.TempDir()
		switch at := r.IntN(len(b) - 4096); seed % 4 {
		case 0:
			b = b[:len(b)-2-r.IntN(100)]
		case 1:
			b[at] ^= 1 << r.IntN(5)
		case 2:
			clear(b[at : at+4096])
		case 3:
			b = append(bytes.Repeat([]byte{0xff}, 1<<20), b...)
		}
		if err := os.WriteFile(filepath.Join(dir, fileName), b, 0o600); err != nil {
			t.Fatal(err)
		}
		loaded, f, damaged := reload(t, dir)
		for line := range strings.Lines(text(loaded)) {
			if !strings.Contains(good, line) {
				t.Fatalf("seed %d: a row has changed: %s", seed, line)
			}
		}
		if lost := len(good) - len(text(loaded)); damaged == 0 || lost > 4096+500 {
			t.Errorf("seed %d: %d damaged lines lose %d bytes", seed, damaged, lost)
		}
		if err := f.save(loaded); err != nil {
			t.Fatal(err)
		}
		if again, _, damaged := reload(t, dir); damaged > 0 || text(again) != text(loaded) {
			t.Errorf("seed %d: saving does not repair the file", seed)
		}
	}
}

func TestSaveAfterFailure(t *testing.T) {
	h := newHistory()
	f := &file{dir: filepath.Join(t.TempDir(), "graphs")}
	h.add("a", noon, cpu(1), marks{})
	if err := os.WriteFile(f.dir, nil, 0o600); err != nil || f.save(h) == nil {
		t.Fatalf("a file in place of the directory is no error: %v", err)
	}
	if err := os.Remove(f.dir); err != nil || f.save(h) != nil {
		t.Fatalf("cannot save: %v", err)
	}
	if loaded, _, _ := reload(t, f.dir); text(loaded) != text(h) {
		t.Error("the changes before the failure are lost")
	}
}

// TestLoadIgnoresTheClock starts a controller whose clock was reset, after its rings have wrapped in the file.
func TestLoadIgnoresTheClock(t *testing.T) {
	h := newHistory()
	f := &file{dir: t.TempDir()}
	for hours := range time.Duration(3) {
		h.add("a", noon.Add(hours*time.Hour), cpu(1), marks{})
		if err := f.save(h); err != nil {
			t.Fatal(err)
		}
	}
	m := New(Config{Dir: f.dir, Now: func() time.Time { return noon.AddDate(-10, 0, 0) }})
	if got := text(m.history()); got != text(h) {
		t.Errorf("loaded\n%s\ninstead of\n%s", got, text(h))
	}
}
