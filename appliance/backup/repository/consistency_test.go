package repository

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/blob/filesystem"
	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/snapshotmaintenance"
)

// dated is a storage with a clock of its own.
type dated struct {
	blob.Storage
	now func() time.Time
}

func (d dated) PutBlob(ctx context.Context, id blob.ID, data blob.Bytes, o blob.PutOptions) error {
	o.SetModTime = d.now()
	return d.Storage.PutBlob(ctx, id, data, o)
}

// night opens the repository some days from now, by the clocks of site and target.
func (s *site) night(days int) time.Time {
	s.reopen()
	s.clock.wall = func() time.Time { return time.Now().AddDate(0, 0, days) }
	s.faults.Storage = dated{s.faults.Storage, s.clock.wall}
	return s.clock.wall()
}

// find returns the files of the target that match patterns.
func (s *site) find(patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		paths = append(paths, must(filepath.Glob(filepath.Join(s.config.Target.Directory, pattern)))...)
	}
	return paths
}

const indexFiles, markerFiles, packFiles = "x/*/*.f", "xe*.f", "[pq]/*/*.f"

func isData(path string) bool { return strings.Contains(path, "/p/") }

// remove deletes files, and returns a function that puts them back.
func (s *site) remove(paths ...string) (putBack func()) {
	saved := map[string][]byte{}
	for _, path := range paths {
		saved[path] = must(os.ReadFile(path))
		check(s.t, os.Remove(path))
	}
	return func() {
		for path, data := range saved {
			check(s.t, os.WriteFile(path, data, 0o600))
		}
	}
}

// refusePrune expects a failure that has deleted no file and no backup.
func (s *site) refusePrune(keep Retention, text string) {
	s.t.Helper()
	before := s.find(indexFiles, packFiles)
	listed, _ := s.List(s.t.Context(), "")
	err := s.Prune(s.t.Context(), keep)
	wantError(s.t, err, text)
	wantError(s.t, err, "roost backup run")
	after := s.find(indexFiles, packFiles)
	if slices.ContainsFunc(before, func(path string) bool { return !slices.Contains(after, path) }) {
		s.t.Fatal("a file was deleted")
	}
	if left, _ := s.List(s.t.Context(), ""); len(left) < len(listed) {
		s.t.Fatal("a backup was deleted")
	}
}

// twoBackups returns a site whose first backup has data of its own, and the files of that backup.
func twoBackups(t *testing.T) (s *site, index, packs []string) {
	s = inDirectory(t)
	s.fill(8 * testChunk)
	s.save(s.item(day))
	index = s.find(indexFiles)
	packs = s.find(packFiles)
	s.change(0, 4*testChunk, false)
	s.save(s.item(day.AddDate(0, 0, 1)))
	return s, index, packs
}

// TestLostIndexFile loses the index of a backup's contents, and that of its manifest, without which it is invisible.
func TestLostIndexFile(t *testing.T) {
	t.Parallel()
	for i := range 2 {
		s, index, _ := twoBackups(t)
		s.remove(index[i])
		s.night(2)
		s.refusePrune(Retention{Daily: 9}, "rebuilt from the packs")
		for night := 3; night < 7; night++ {
			s.night(night)
			check(t, s.Prune(t.Context(), Retention{Daily: 9}))
		}
		if s.compareAll() != 2 {
			t.Error("a backup is lost")
		}
	}
}

// TestDamagedIndexIsRead is a restore after a disaster, which cannot wait for a run, and writes nothing.
func TestDamagedIndexIsRead(t *testing.T) {
	t.Parallel()
	truncate := func(s *site, paths []string) {
		for _, path := range paths {
			check(s.t, os.Truncate(path, 0))
		}
	}
	for name, harm := range map[string]func(*site){
		"truncated checkpoint": func(s *site) { truncate(s, s.find("x/r*/*.f")) },
		"truncated index":      func(s *site) { truncate(s, s.find(indexFiles)) },
		"no checkpoint":        func(s *site) { s.remove(s.find("x/r*/*.f")...) },
		"no markers":           func(s *site) { s.remove(s.find(markerFiles)...) },
		"no index":             func(s *site) { s.remove(s.find(indexFiles, markerFiles)...) },
	} {
		t.Run(name, func(t *testing.T) {
			s, _, _ := twoBackups(t)
			s.safety = maintenance.SafetyNone
			check(t, s.Prune(t.Context(), Retention{Daily: 9}))
			s.change(0, 1, false)
			s.save(s.item(day))
			harm(s)
			before := files(s.config.Target.Directory)
			s.config.ReadOnly = true
			s.reopen()
			if s.compareAll() != 3 || !maps.Equal(before, files(s.config.Target.Directory)) {
				t.Error("a backup is lost, or the target has changed")
			}
			s.config.ReadOnly = false
			s.reopen()
			if s.countWithKopia() != 3 {
				t.Error("the repair was not stored")
			}
		})
	}
}

func TestReadRepairsIndex(t *testing.T) {
	t.Parallel()
	s, _, _ := twoBackups(t)
	first := must(s.List(t.Context(), ""))[1]
	_, session, _ := strings.Cut(string(s.locate(t.Context(), first.root).pack), "-")
	s.remove(s.find("x/*/*-" + session + "-c1.f")[0])
	s.config.ReadOnly = true
	s.reopen()
	if s.compareAll() != 2 {
		t.Error("a backup is lost")
	}
}

// TestHalfCopiedTarget runs for several nights without some files, which then arrive.
func TestHalfCopiedTarget(t *testing.T) {
	t.Parallel()
	for name, absent := range map[string]func(index, packs []string) []string{
		"data":      func(_, packs []string) []string { return packs[:slices.IndexFunc(packs, isData)+1] },
		"manifests": func(_, packs []string) []string { return slices.DeleteFunc(packs, isData) },
	} {
		t.Run(name, func(t *testing.T) {
			s, index, packs := twoBackups(t)
			putBack := s.remove(absent(index, packs)...)
			keep := Retention{Daily: 3}
			for night := 2; night < 6; night++ {
				s.night(night)
				s.save(s.item(day.AddDate(0, 0, 2)))
				s.refusePrune(keep, "put them back")
			}
			putBack()
			s.night(6)
			check(t, s.Prune(t.Context(), keep))
			if s.compareAll() != 3 {
				t.Error("a backup is lost")
			}
		})
	}
}

// TestCopyContinuesDuringPrune adds the packs of a backup, but not its index, after the inspection.
func TestCopyContinuesDuringPrune(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(testChunk)
	s.save(s.item(day))
	arrive := sync.OnceFunc(s.remove(s.find(packFiles)...))
	s.remove(s.find(indexFiles)...)
	s.night(2)
	s.intercept(func(verb string, id blob.ID) error {
		if verb == "put" && id == "kopia.maintenance" {
			arrive()
		}
		return nil
	})
	check(t, s.Prune(t.Context(), Retention{}))
	s.refusePrune(Retention{}, "rebuilt from the packs")
	if s.compareAll() != 1 {
		t.Error("the backup is lost")
	}
}

// TestLateBackupIsRevived lacks every trace of a backup but its data, which therefore looks unused.
func TestLateBackupIsRevived(t *testing.T) {
	t.Parallel()
	s, index, packs := twoBackups(t)
	putBack := s.remove(append(index, slices.DeleteFunc(packs, isData)...)...)
	s.night(2)
	s.refusePrune(Retention{Daily: 9}, "finish its copy")
	for night := 3; night < 6; night++ {
		s.night(night)
		s.safety.RewriteMinAge = 99 * 24 * time.Hour
		check(t, s.Prune(t.Context(), Retention{Daily: 9}))
	}
	putBack()
	s.night(6)
	s.refusePrune(Retention{Daily: 9}, "rebuilt from the packs")
	if s.compareAll() != 2 {
		t.Error("a backup is lost")
	}
}

func TestForgetDamaged(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"/p/", "/q/"} {
		s, _, packs := twoBackups(t)
		s.remove(slices.DeleteFunc(packs, func(path string) bool { return !strings.Contains(path, prefix) })...)
		s.reopen()
		if _, err := s.List(t.Context(), ""); errors.Is(err, ErrIncomplete) != (prefix == "/q/") {
			t.Errorf("%s: %v", prefix, err)
		}
		s.refusePrune(Retention{Daily: 9}, "--forget-damaged")
		s.save(s.item(day.AddDate(0, 0, 2))) // repairs the second backup
		s.refusePrune(Retention{Daily: 9}, "--forget-damaged")
		forgotten := must(s.ForgetDamaged(t.Context()))
		if prefix == "/p/" && (len(forgotten) != 1 || forgotten[0].Sequence != 1) {
			t.Errorf("forgot %v", forgotten)
		}
		check(t, s.Prune(t.Context(), Retention{Daily: 9}))
		if s.compareAll() != 2 || s.countWithKopia() != 2 {
			t.Errorf("%s: an intact backup is lost", prefix)
		}
	}
}

// withKopia opens the repository as the program kopia and release 0.4 do.
func (s *site) withKopia(now func() time.Time, use func(context.Context, repo.DirectRepositoryWriter) error) {
	s.t.Helper()
	ctx := s.t.Context()
	config := filepath.Join(s.t.TempDir(), "config")
	storage := must(filesystem.New(ctx, &filesystem.Options{Path: s.config.Target.Directory}, false))
	options := &repo.ConnectOptions{ClientOptions: repo.ClientOptions{Username: userName, Hostname: hostName}}
	check(s.t, repo.Connect(ctx, config, storage, s.config.Password, options))
	opened := must(repo.Open(ctx, config, s.config.Password, &repo.Options{TimeNowFunc: now}))
	defer opened.Close(ctx)
	check(s.t, repo.DirectWriteSession(ctx, opened.(repo.DirectRepository), repo.WriteSessionOptions{}, use))
}

func (s *site) countWithKopia() (count int) {
	s.t.Helper()
	s.withKopia(s.clock.now, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		ids, err := snapshot.ListSnapshotManifests(ctx, w, nil, nil)
		count = len(ids)
		return err
	})
	return count
}

func TestKopiaMaintainsRepository(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	o := manyObjects(30)
	for range 2 {
		s.save(o.item())
		check(t, s.Prune(t.Context(), Retention{}))
		o["new"] += "x"
	}
	b := s.save(o.item())
	s.withKopia(nil, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		return snapshotmaintenance.Run(ctx, w, maintenance.ModeFull, false, maintenance.SafetyNone)
	})
	check(t, s.prune(1))
	check(t, s.Verify(t.Context(), b))
	s.compareObjects(b, o)
}

// TestNights loses a random blob of the index on some nights, with the safety margins of a site.
func TestNights(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	random := rand.New(s.random)
	keep := Retention{Daily: 3}
	s.fill(16 * testChunk)
	for night := range 24 {
		harmed := night < 18 && night%3 == 2
		if harmed {
			inUse := must(s.indexInUse(t.Context())).sets
			id := inUse[random.IntN(len(inUse))].blobs[0]
			if random.IntN(2) == 0 {
				check(t, s.target.DeleteBlob(t.Context(), id))
			} else {
				check(t, s.target.PutBlob(t.Context(), id, &buffer{[]byte("truncated")}, blob.PutOptions{}))
			}
		}
		s.change(random.IntN(len(s.data)), 3*testChunk, false)
		s.save(s.item(s.night(night)))
		if err := s.Prune(t.Context(), keep); err != nil && !harmed {
			t.Fatalf("night %d: %v", night, err)
		} else if err != nil {
			check(t, s.Prune(t.Context(), keep))
		}
		if kept := s.compareAll(); kept != min(night+1, 3) {
			t.Fatalf("night %d: %d backups", night, kept)
		}
	}
	if left := s.find(indexFiles, markerFiles, packFiles); len(left) > 50 {
		t.Errorf("%d files remain", len(left))
	}
}
