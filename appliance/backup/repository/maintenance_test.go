package repository

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/kopia/kopia/repo/maintenance"
)

// prune keeps the newest backup, and frees the space of the others at once, with a clock that is some minutes ahead.
func (s *site) prune(ahead time.Duration) error {
	s.reopen()
	s.safety = maintenance.SafetyNone
	s.clock.wall = func() time.Time { return time.Now().Add(ahead * time.Minute) }
	return s.Prune(s.t.Context(), Retention{})
}

func TestClockIsSetBack(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(testChunk)
	first := slices.Clone(s.data)
	s.save(s.item(day))
	s.fill(testChunk)
	s.save(s.item(day))
	check(t, s.prune(1))
	check(t, s.prune(2)) // the watermark passes the deletion

	s.reopen()
	s.clock.wall = func() time.Time { return time.Now().AddDate(-5, 0, 0) }
	s.fill(testChunk)
	copy(s.data, first) // its chunk has been deleted
	s.save(s.item(day))
	wantError(t, s.Prune(t.Context(), Retention{}), "correct the clock")
	s.reopen()
	if s.compareAll() != 2 {
		t.Error("a backup is lost")
	}
}

func TestClockWasAhead(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.clock.wall = func() time.Time { return time.Now().AddDate(5, 0, 0) }
	s.fill(testChunk)
	first := s.save(s.item(day))
	check(t, os.Remove(packs(s.config.Target.Directory)[0]))
	if err := s.Verify(t.Context(), first); !errors.Is(err, ErrDamaged) {
		t.Fatal(err)
	}

	s.reopen()
	s.save(s.item(day)) // repairs it
	s.reopen()
	if len(must(s.loadDamage(t.Context())).contents) != 0 {
		t.Error("the record of the damage remains")
	}
	s.safety = maintenance.SafetyNone
	check(t, s.Prune(t.Context(), Retention{}))
	s.reopen()
	if s.compareAll() != 1 {
		t.Error("the expired backup remains")
	}
	check(t, s.Prune(t.Context(), Retention{})) // the watermark is not in the future
}

func TestLostPack(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	dir := s.config.Target.Directory
	s.fill(4 * testChunk)
	s.save(s.item(day))
	check(t, os.Remove(packs(dir)[0]))
	s.change(0, 1, false) // nothing can replace its former chunk
	s.save(s.item(day))
	obsolete := packs(dir)[0]
	wantError(t, s.prune(1), "has lost 4 chunks")

	s.change(0, 1, false)
	s.compare(s.save(s.item(day)))
	check(t, s.prune(2))
	check(t, s.prune(3))
	if s.compareAll() != 1 || slices.Contains(packs(dir), obsolete) {
		t.Error("the space was not freed")
	}
}

func TestDamagedSchedule(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	check(t, os.WriteFile(filepath.Join(s.config.Target.Directory, "kopia.maintenance.f"), make([]byte, 99), 0o600))
	check(t, s.prune(0))
}
