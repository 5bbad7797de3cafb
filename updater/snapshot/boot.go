package snapshot

import (
	"fmt"
	"strconv"
	"time"
)

// Outcome is the result of [Store.Boot].
type Outcome struct {
	Took    time.Duration // time by which the snapshot delayed the boot
	Exposed bool          // a required snapshot failed, so this release's units must not touch the state
}

// step is the action that a boot must perform.
type step int

const (
	stepNone step = iota
	stepTake
	stepRollBack
)

// Start describes the current boot.
type Start struct {
	ID       string // kernel boot ID
	RootHash string // root hash of the running release
	Trial    bool   // the release is not committed yet
}

// next returns the action for a boot, given the record.
func (r *Record) next(s Start) step {
	switch {
	case r == nil:
		return stepNone
	case r.Phase == Returning: // finish an interrupted restore, whichever release runs
		return stepRollBack
	case r.Phase == Wanted && s.RootHash == r.Target.RootHash:
		return stepTake
	case r.Phase == Kept && s.RootHash == r.From.RootHash:
		return stepRollBack
	case r.Phase == Kept && s.RootHash == r.Target.RootHash && s.Trial && s.ID != r.Boot:
		return stepRollBack // the previous attempt may have left the state half migrated
	}
	return stepNone
}

// Boot takes or restores the snapshot, as the record and the boot require. It must run before any unit that uses the
// state. After an error it can be called again, in this boot or a later one.
func (s *Store) Boot(start Start) (Outcome, error) {
	for {
		r, err := s.Record()
		if err != nil {
			return Outcome{}, err
		}
		switch r.next(start) {
		case stepTake:
			took, err := s.take(r, start.ID)
			if err != nil {
				return Outcome{Exposed: true},
					s.recordError(r, fmt.Errorf("cannot snapshot the state for %s: %w", r.Target.Version, err))
			}
			return Outcome{Took: took}, nil
		case stepRollBack:
			if err := s.rollBack(r); err != nil {
				return Outcome{}, s.recordError(r, fmt.Errorf("cannot restore the state from before %s: %w",
					r.Target.Version, err))
			}
		default:
			return Outcome{}, nil
		}
	}
}

// recordError stores cause in the record for the daemon to report, and returns it. It logs a failure to store it.
func (s *Store) recordError(r *Record, cause error) error {
	noted, err := s.Record()
	if err == nil && noted != nil {
		noted.LastError = cause.Error()
		err = s.write(noted)
	}
	if err != nil {
		s.Log.Error("cannot record the snapshot error", "error", err)
	}
	return cause
}

func (s *Store) take(r *Record, boot string) (time.Duration, error) {
	begun := s.Now()
	if err := s.Tree.Remove(s.Area); err != nil { // left by an interrupted attempt
		return 0, err
	}
	taken := *r
	taken.declare(s.between(r.From, r.Target))
	if err := s.checkSpace(&taken); err != nil {
		return 0, err
	}
	taken.Bytes = 0
	for i := range taken.Restore {
		d := &taken.Restore[i]
		n, found, err := s.Tree.Size(d.Path)
		if err != nil {
			return 0, err
		}
		d.Absent = !found
		if d.Absent {
			continue
		}
		s.Log.Info("taking a state snapshot", "directory", d.Path, "bytes", n)
		if err := s.Tree.Copy(d.Path, s.copyOf(i)); err != nil {
			return 0, err
		}
		taken.Bytes += n
	}
	if err := s.Tree.Sync(); err != nil {
		return 0, err
	}
	took := s.Now().Sub(begun)
	taken.Phase = Kept
	taken.Boot = boot
	taken.At = s.Now().UTC().Truncate(time.Second)
	taken.Seconds = int(took.Seconds() + 0.5)
	taken.LastError = ""
	taken.Returned = time.Time{}
	if err := s.write(&taken); err != nil {
		return 0, err
	}
	s.Log.Info("state snapshot complete", "bytes", taken.Bytes, "took", took.Round(time.Millisecond))
	return took, nil
}

// rollBack restores and drops the declared directories. A copy that is still in the area has not been restored yet,
// regardless of the content at its original path.
func (s *Store) rollBack(r *Record) error {
	back := *r
	if back.Phase != Returning {
		back.Phase = Returning
		if err := s.write(&back); err != nil {
			return err
		}
	}
	for i, d := range back.Restore {
		if err := s.restore(d, s.copyOf(i), s.left(strconv.Itoa(i))); err != nil {
			return fmt.Errorf("%s: %w", d.Path, err)
		}
	}
	for i, dir := range back.Drop {
		if err := s.moveAway(dir, s.left("dropped-"+strconv.Itoa(i))); err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
	}
	// If the target release boots again, it needs a new snapshot.
	back.Phase = Wanted
	back.Returned = s.Now().UTC().Truncate(time.Second)
	back.LastError = ""
	if err := s.write(&back); err != nil {
		return err
	}
	s.Log.Info("state restored from the snapshot", "taken", back.At, "directories", len(back.Restore),
		"dropped", len(back.Drop))
	return nil
}

func (s *Store) restore(d Restored, from, left string) error {
	_, found, err := s.Tree.Size(from)
	if err != nil {
		return err
	}
	if !found && !d.Absent {
		return nil // already restored
	}
	if err := s.moveAway(d.Path, left); err != nil || d.Absent {
		return err
	}
	if err := s.Tree.Rename(from, d.Path); err != nil {
		return err
	}
	return s.Tree.Sync()
}

// moveAway renames dir to left, for later removal.
func (s *Store) moveAway(dir, left string) error {
	_, found, err := s.Tree.Size(dir)
	if err != nil || !found {
		return err
	}
	if err := s.Tree.Remove(left); err != nil {
		return err
	}
	if err := s.Tree.Rename(dir, left); err != nil {
		return err
	}
	return s.Tree.Sync()
}
