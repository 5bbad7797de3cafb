package repository

import (
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kopia/kopia/repo/blob"
)

// refuseForget expects a failure.
func (s *site) refuseForget() {
	s.t.Helper()
	forgotten, err := s.ForgetDamaged(s.t.Context())
	if err == nil || !strings.Contains(err.Error(), "nothing was deleted") {
		s.t.Fatalf("forgot %d backups: %v", len(forgotten), err)
	}
}

func isMetadata(path string) bool { return !isData(path) }

// TestNewDamageIsRepairedFirst loses a pack that every backup needs, and whose data the site still has.
func TestNewDamageIsRepairedFirst(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(4 * testChunk)
	s.save(s.item(day))
	s.remove(slices.DeleteFunc(s.find(packFiles), isMetadata)...)
	s.save(s.item(day.AddDate(0, 0, 1)))
	s.refuseForget()
	s.save(s.item(day.AddDate(0, 0, 2)))
	if forgotten := must(s.ForgetDamaged(t.Context())); len(forgotten) != 0 || s.compareAll() != 3 {
		t.Errorf("forgot %v", forgotten)
	}
}

func TestGrowingCopyIsNotForgotten(t *testing.T) {
	t.Parallel()
	s, _, _ := twoBackups(t)
	data := slices.DeleteFunc(s.find(packFiles), isMetadata)
	arrivals := []func(){s.remove(data[0]), s.remove(data[1:]...)}
	s.refusePrune(Retention{Daily: 9}, "put them back")
	arrivals[0]()
	s.refuseForget()
	arrivals[1]()
	s.reopen()
	if s.compareAll() != 2 {
		t.Error("a backup is lost")
	}
}

// TestAbsentTargetIsNotForgotten has no packs from some request on, until something is written.
func TestAbsentTargetIsNotForgotten(t *testing.T) {
	t.Parallel()
	for _, leavesAt := range []string{"list", "get"} {
		s, _, _ := twoBackups(t)
		s.reopen()
		must(s.List(t.Context(), ""))
		var mu sync.Mutex
		var putBack func()
		s.intercept(func(verb string, id blob.ID) error {
			mu.Lock()
			defer mu.Unlock()
			if verb == leavesAt && isPack(id) && putBack == nil {
				putBack = sync.OnceFunc(s.remove(s.find(packFiles)...))
			} else if verb == "put" && putBack != nil {
				putBack()
			}
			return nil
		})
		s.refuseForget()
		s.reopen()
		if s.compareAll() != 2 {
			t.Errorf("%s: a backup is lost", leavesAt)
		}
	}
}

// TestOverwrittenDirectoryIsForgotten has damage that only a survey finds.
func TestOverwrittenDirectoryIsForgotten(t *testing.T) {
	t.Parallel()
	s, _, _ := twoBackups(t)
	pack := string(s.locate(t.Context(), must(s.List(t.Context(), ""))[0].root).pack)
	path := s.find(pack[:1] + "/" + pack[1:4] + "/" + pack[4:] + ".f")[0]
	check(t, os.WriteFile(path, make([]byte, must(os.Stat(path)).Size()), 0o600))
	s.refuseForget()
	if forgotten := must(s.ForgetDamaged(t.Context())); len(forgotten) != 1 || s.compareAll() != 1 {
		t.Errorf("forgot %v", forgotten)
	}
}

func TestForgetReadsIntactBackupsTogether(t *testing.T) {
	t.Parallel()
	const backups = 16
	s := inDirectory(t)
	for range backups {
		s.fill(testChunk)
		s.save(s.item(day))
	}
	s.night(2)
	check(t, s.Prune(t.Context(), Retention{Recent: 1})) // joins their packs
	var reads atomic.Int64
	s.intercept(func(verb string, id blob.ID) error {
		if verb == "get" && isPack(id) {
			reads.Add(1)
		}
		return nil
	})
	must(s.List(t.Context(), ""))
	must(s.inspect(t.Context()))
	reads.Store(0)
	must(s.triage(t.Context(), nil, s.catalog.snapshots()))
	if reads.Load() >= backups {
		t.Errorf("%d requests for %d backups", reads.Load(), backups)
	}
}
