package snapshot

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/images"
	"roost/images/bytesize"
	"roost/images/durable"
)

// Grace is how long the snapshot is kept after the new release is committed.
const Grace = time.Hour

var (
	// ErrNoSpace means that the snapshot would not fit.
	ErrNoSpace = errors.New("does not fit")
	// ErrNoCopy means that a rollback needs a snapshot that does not exist.
	ErrNoCopy = errors.New("its snapshot no longer exists")
)

// Tree is the state file system, with operations on entire directories. Nothing is durable until Sync.
type Tree interface {
	Size(dir string) (n int64, found bool, err error) // bytes on the disk
	Free(dir string) (int64, error)                   // free bytes on the file system of dir, which need not exist
	Copy(from, to string) error                       // the tree to must not exist
	Rename(from, to string) error                     // atomic; to does not exist, its parents need not
	Remove(dir string) error                          // a missing one is no error
	Sync() error
}

// Release identifies a release.
type Release struct {
	RootHash string         `json:"rootHash"`
	Version  images.Version `json:"version,omitempty"`
	// Series of the schemas in [Store.Versioned]; empty if it is unknown.
	Series images.Version `json:"series,omitempty"`
}

// Phase is the phase of a snapshot. Its values are stored.
type Phase string

// The phases.
const (
	Wanted    Phase = "wanted"    // the snapshot will be taken when the target boots
	Kept      Phase = "kept"      // the snapshot is complete, and the target may have modified the directories
	Returning Phase = "returning" // the snapshot is being restored
)

// Record is the stored and reported state of a snapshot.
type Record struct {
	Phase   Phase      `json:"phase"`
	Target  Release    `json:"target"` // the release that may change the state
	From    Release    `json:"from"`   // the release that needs the state restored
	Restore []Restored `json:"restore,omitempty"`
	Drop    []string   `json:"drop,omitempty"`

	Bytes     int64     `json:"bytes,omitempty"`   // size of the snapshot
	Seconds   int       `json:"seconds,omitempty"` // time that it took
	At        time.Time `json:"at,omitzero"`       // time when it was taken
	Boot      string    `json:"boot,omitempty"`    // kernel ID of the boot that took it
	Returned  time.Time `json:"returned,omitzero"` // time when it was restored
	LastError string    `json:"trouble,omitempty"` // error of the last attempt
}

// Restored is a directory that a rollback restores.
type Restored struct {
	Path   string `json:"path"`
	Absent bool   `json:"absent,omitempty"` // the directory did not exist, so a rollback removes it
}

// Store manages the snapshot of one host.
type Store struct {
	Journal  *durable.Dir // holds kept.json
	Tree     Tree
	Area     string            // dedicated directory for snapshots, on the state file system
	Declared []images.StateDir // state directories of the running release
	// Versioned are the paths among them whose format changes only with [Release.Series]. Between two releases of one
	// series they are kept, so that a rollback loses nothing.
	Versioned []string
	Now       func() time.Time
	Log       *slog.Logger
}

const recordFile = "kept.json"

// Record returns the stored record, or nil if there is none.
func (s *Store) Record() (*Record, error) {
	data, err := s.Journal.Read(recordFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return parseRecord(data)
}

func parseRecord(data []byte) (*Record, error) {
	var r Record
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", recordFile, err)
	}
	if !slices.Contains([]Phase{Wanted, Kept, Returning}, r.Phase) {
		return nil, fmt.Errorf("cannot read %s: unknown phase %q", recordFile, r.Phase)
	}
	for _, dir := range r.paths() {
		if path.Clean(dir) != dir || !strings.HasPrefix(dir, "/var/") {
			return nil, fmt.Errorf("cannot read %s: %q is not a state directory", recordFile, dir)
		}
	}
	return &r, nil
}

func (r *Record) paths() []string {
	dirs := slices.Clone(r.Drop)
	for _, d := range r.Restore {
		dirs = append(dirs, d.Path)
	}
	return dirs
}

func (s *Store) write(r *Record) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", recordFile, err)
	}
	return s.Journal.Write(recordFile, append(data, '\n'))
}

// between returns the declared directories whose policy applies to a change between two releases.
func (s *Store) between(a, b Release) []images.StateDir {
	return slices.DeleteFunc(slices.Clone(s.Declared), func(d images.StateDir) bool {
		return a.Series != "" && a.Series == b.Series && slices.Contains(s.Versioned, d.Path)
	})
}

// declare adds the directories of a release. A directory inside a restored one is restored with it. A directory that
// contains a restored one is not dropped.
func (r *Record) declare(dirs []images.StateDir) {
	restore := map[string]bool{}
	for _, d := range r.Restore {
		restore[d.Path] = true
	}
	drop := r.Drop
	for _, d := range dirs {
		switch d.Rollback {
		case "restore":
			restore[d.Path] = true
		case "drop":
			drop = append(drop, d.Path)
		}
	}
	r.Restore = nil
	r.Drop = nil
	var paths []string
	for p := range restore {
		paths = append(paths, p)
	}
	slices.Sort(paths) // parents sort before their children
	for _, p := range paths {
		if !slices.ContainsFunc(r.Restore, func(d Restored) bool { return below(p, d.Path) }) {
			r.Restore = append(r.Restore, Restored{Path: p})
		}
	}
	slices.Sort(drop)
	for _, p := range slices.Compact(drop) {
		if !slices.ContainsFunc(paths, func(d string) bool { return below(d, p) }) {
			r.Drop = append(r.Drop, p)
		}
	}
}

func below(p, dir string) bool { return p == dir || strings.HasPrefix(p, dir+"/") }

// Check returns an error if a snapshot of the running release's directories would not fit.
func (s *Store) Check() error {
	r := &Record{}
	r.declare(s.Declared)
	return s.checkSpace(r)
}

// checkSpace compares the size of the snapshot with the free space. An older snapshot counts as free, because it is
// deleted first.
func (s *Store) checkSpace(r *Record) error {
	const slack = 64 << 20 // directories, journals and concurrent writes
	var need int64
	var parts []string
	for _, d := range r.Restore {
		n, found, err := s.Tree.Size(d.Path)
		if err != nil {
			return fmt.Errorf("cannot measure %s: %w", d.Path, err)
		}
		if found {
			need += n
			parts = append(parts, fmt.Sprintf("%s (%s)", d.Path, bytesize.Decimal(n)))
		}
	}
	if len(parts) == 0 {
		return nil
	}
	free, err := s.Tree.Free(s.Area)
	if err != nil {
		return fmt.Errorf("cannot measure %s: %w", s.Area, err)
	}
	old, _, err := s.Tree.Size(s.Area)
	if err != nil {
		return fmt.Errorf("cannot measure %s: %w", s.Area, err)
	}
	if want := need + need/20 + slack; want > free+old {
		return fmt.Errorf(
			"the rollback snapshot of %s needs %s of /var including headroom, %s are free, %s too little: %w",
			strings.Join(parts, " and "), bytesize.Decimal(want), bytesize.Decimal(free+old),
			bytesize.Decimal(want-free-old), ErrNoSpace)
	}
	return nil
}

// Prepare records that a snapshot of from's state must be taken when target boots. It must be called before target can
// boot, and is idempotent.
func (s *Store) Prepare(from, target Release) error {
	if from.RootHash == target.RootHash {
		return s.Forget() // same programs, so the state is compatible
	}
	old, err := s.Record()
	if err != nil {
		return err
	}
	if old != nil && old.Phase == Returning {
		return fmt.Errorf("the state from before %s is not restored yet: %s", old.Target.Version,
			cmp.Or(old.LastError, "the restore is in progress"))
	}
	r := &Record{Phase: Wanted, Target: target, From: from}
	r.declare(s.between(from, target))
	if err := s.write(r); err != nil {
		return err
	}
	if err := s.Tidy(); err != nil {
		return err
	}
	return s.checkSpace(r)
}

// CheckRollback returns an error if a requested rollback from running to from could not restore the state.
func (s *Store) CheckRollback(running, from Release) error {
	r, err := s.Record()
	if err != nil {
		return err
	}
	if running.RootHash == from.RootHash || r != nil && r.Phase == Kept && r.From.RootHash == from.RootHash &&
		r.Target.RootHash == running.RootHash {
		return nil
	}
	declared := &Record{}
	declared.declare(s.between(running, from))
	for _, d := range declared.Restore {
		_, found, err := s.Tree.Size(d.Path)
		if err != nil {
			return fmt.Errorf("cannot measure %s: %w", d.Path, err)
		}
		if found {
			return fmt.Errorf("%s must be restored to its state before %s, but %w (it is deleted %s after the commit); to run the older release on the current state, force an update to it",
				d.Path, running.Version, ErrNoCopy, Grace)
		}
	}
	return nil
}

// Forget deletes the record and the snapshot.
func (s *Store) Forget() error {
	r, err := s.Record()
	if err != nil {
		return err
	}
	if r != nil && r.Phase == Returning {
		return nil // the restore must finish first
	}
	if r != nil {
		if err := s.Journal.Remove(recordFile); err != nil {
			return err
		}
	}
	return s.Tidy()
}

// Tidy removes unneeded data from the area.
func (s *Store) Tidy() error {
	r, err := s.Record()
	if err != nil {
		return err
	}
	gone := s.Area
	switch {
	case r != nil && r.Phase == Kept:
		gone = s.left("")
	case r != nil && r.Phase == Returning:
		return nil
	}
	if err := s.Tree.Remove(gone); err != nil {
		return fmt.Errorf("cannot remove %s: %w", gone, err)
	}
	return nil
}

func (s *Store) copyOf(i int) string     { return path.Join(s.Area, "copy", strconv.Itoa(i)) }
func (s *Store) left(name string) string { return path.Join(s.Area, "left", name) }
