package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"roost/images/durable"
)

// recordFile lies beside the data and says that there was a store, so that a lost one is never taken for one that is
// yet to be.
const recordFile = "store.json"

// record is the content of recordFile.
type record struct {
	Schema  int       `json:"schema"`
	Cluster string    `json:"cluster"` // ids that the engine gave, in hexadecimal digits
	Member  string    `json:"member"`
	Founded time.Time `json:"founded"` // or taken over from a release that kept no record
	Engine  string    `json:"engine"`  // newest version whose form the data may have

	Others map[string]string `json:"others,omitempty"` // peer URLs, by name, of members that vote beside this one
	Left   bool              `json:"left,omitempty"`   // the data were put away, and this member is to join anew

	Damaged string `json:"damaged,omitempty"` // why the engine could not read the data of this member of several

	Learners   map[string]string `json:"learners,omitempty"`   // like Others, of members that have a copy and no vote
	Superseded string            `json:"superseded,omitempty"` // peer URL of a member that continued the site alone
}

// replicated reports whether other members have a copy of the data. It may be called on nil.
func (r *record) replicated() bool { return r != nil && len(r.Others)+len(r.Learners) > 0 }

// Replicated reports whether other members had a copy of the data in Dir when this one last ran. No backup may then
// replace the data: the copies are newer.
func (c Config) Replicated() (bool, error) {
	l, err := lookInto(c.Dir)
	return l.record.replicated(), err
}

// ErrLost says that a store is missing, or is another one, where the site's store must be.
var ErrLost = errors.New("the store is lost")

// ErrDamaged says that the engine cannot read its data.
var ErrDamaged = errors.New("its data are damaged")

// ErrLeft says that a member of several has lost its place: it was removed, or its data are missing or damaged. The
// others have the site's data. So it neither makes a new store nor restores a backup: [PutAway] what it has, and join
// the others as a new member.
var ErrLeft = errors.New("this member has left the store")

var errRemoved = fmt.Errorf("%w: the others have removed it", ErrLeft)

// look is what a directory holds before the engine touches it.
type look struct {
	dir    *durable.Dir
	record *record // nil: none
	data   bool
}

func lookInto(dir string) (l look, err error) {
	if l.dir, err = durable.Open(dir, 0o600); err != nil {
		return l, err
	}
	// where there is none, the engine begins anew
	logs, err := filepath.Glob(filepath.Join(dir, "etcd/member/wal/*.wal"))
	if err != nil {
		return l, err
	}
	l.data = len(logs) > 0
	b, err := l.dir.Read(recordFile)
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	if err == nil {
		l.record = &record{}
		err = json.Unmarshal(b, l.record)
	}
	if err != nil {
		return l, fmt.Errorf("cannot read %s: %w; the data beside it may be whole: move this one file away and start again",
			filepath.Join(dir, recordFile), err)
	}
	return l, nil
}

// joins reports whether the store is to be begun as a new member's. One that was interrupted in the middle of that is
// begun again.
func (l look) joins(peer *Peer) bool {
	if peer == nil || len(peer.Join) == 0 {
		return false
	}
	return l.record == nil && !l.data || l.record != nil && l.record.Left
}

// clear makes room for a new member's data, and notes that whatever is there from now on may be half of them.
func (l look) clear(dir string, now time.Time) error {
	if l.record == nil {
		begun := record{Schema: 1, Founded: now.UTC().Truncate(time.Second), Engine: ownEngine, Left: true}
		if err := l.write(begun); err != nil {
			return err
		}
	}
	return os.RemoveAll(filepath.Join(dir, dataDir))
}

// condemned returns what to call when the engine ends the process. If it does so before it has opened the data of a
// member of several, they are not opened again: the others have them. A full disk says nothing of them.
func (l look) condemned(ends func(error), opened *atomic.Bool) func(error) {
	if !l.record.replicated() {
		return ends
	}
	return func(err error) {
		if !opened.Load() && !strings.Contains(err.Error(), syscall.ENOSPC.Error()) {
			next := *l.record
			next.Damaged = err.Error()
			err = errors.Join(err, l.write(next))
		}
		if ends != nil {
			ends(err)
		}
	}
}

// judge decides whether the engine may start on what is there, or found a store.
func (l look) judge(may bool) error {
	switch {
	case l.record != nil && l.record.Superseded != "":
		return superseded(l.record.Superseded)
	case l.record != nil && l.record.Damaged != "":
		return l.blame(fmt.Errorf("%w: %s", ErrDamaged, l.record.Damaged))
	case l.data:
		return nil
	case l.record != nil && l.record.Left:
		return fmt.Errorf("%w: its data were put away, and it has not joined the others again", ErrLeft)
	case l.record != nil:
		return l.blame(fmt.Errorf(
			"%w: %s says that there was one since %s, but its data are gone",
			ErrLost,
			recordFile,
			l.record.Founded.Format(time.DateTime),
		))
	case !may:
		return fmt.Errorf("%w: there are no data, and nothing says that a new one is due", ErrLost)
	}
	return nil
}

// blame turns the loss of data into that of a place where others have the data too.
func (l look) blame(err error) error {
	if !l.record.replicated() || !errors.Is(err, ErrLost) && !errors.Is(err, ErrDamaged) {
		return err
	}
	err = fmt.Errorf("%w: %v", ErrLeft, err) // not wrapped: who finds a lost store restores a backup
	if len(l.record.Others) > 0 {
		return err
	}
	return fmt.Errorf("%w; the controller at %s has a copy: run roostd control alone there, or here if that one is "+
		"lost too", err, strings.Join(slices.Sorted(maps.Values(l.record.Learners)), ", "))
}

// raise notes that the engine of this program may change the form of the data from now on.
func (l look) raise() error {
	if l.record == nil || l.record.Engine == ownEngine {
		return nil
	}
	next := *l.record
	next.Engine = ownEngine
	return l.write(next)
}

// keep notes which store is open, and the version of the engine that may change its form from now on.
func (l look) keep(now time.Time, cluster, member, engine string) error {
	next := record{
		Schema: 1, Cluster: cluster, Member: member, Founded: now.UTC().Truncate(time.Second), Engine: engine,
	}
	if l.record != nil && !l.record.Left {
		if l.record.Cluster != cluster || l.record.Member != member {
			return l.blame(fmt.Errorf("%w: the data are those of another store, %s; since %s there was store %s",
				ErrLost, cluster,
				l.record.Founded.Format(time.DateTime), l.record.Cluster))
		}
		return nil
	}
	return l.write(next)
}

// MemberIn returns the id of the member whose data are in dir, empty when it has left the others or never was there,
// and the peer URLs, by name, of those that voted beside it when it last ran.
func MemberIn(dir string) (id string, others map[string]string, err error) {
	l, err := lookInto(dir)
	if err != nil || l.record == nil {
		return "", nil, err
	}
	if !l.record.Left {
		id = l.record.Member
	}
	return id, l.record.Others, nil
}

// note records the other members.
func (l look) note(voters, learners map[string]string) error {
	return l.amend(func(r *record) { r.Others, r.Learners = voters, learners })
}

// amend changes the record on the disk, and writes it if it differs.
func (l look) amend(change func(*record)) error {
	before, err := l.dir.Read(recordFile)
	if err != nil {
		return err
	}
	var r record
	if err := json.Unmarshal(before, &r); err != nil {
		return err
	}
	change(&r)
	if after, err := r.encode(); err == nil && bytes.Equal(before, after) {
		return nil
	}
	return l.write(r)
}

// TryAgain lets the engine open data again that it could not read.
func TryAgain(dir string) error {
	l, err := lookInto(dir)
	if err != nil || l.record == nil || l.record.Damaged == "" {
		return err
	}
	next := *l.record
	next.Damaged = ""
	return l.write(next)
}

const damagedPrefix = "damaged-"

// PutAway moves the data of a member that has left the store aside, so that it can join anew. One such copy is kept,
// the newest. It may be called again after a crash.
func PutAway(dir string, now time.Time) error {
	if err := putAway(dir, now); err != nil {
		return fmt.Errorf("cannot put the data of the store away: %w", err)
	}
	return nil
}

func putAway(dir string, now time.Time) error {
	l, err := lookInto(dir)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, dataDir)); err == nil {
		older, err := filepath.Glob(filepath.Join(dir, damagedPrefix+"*"))
		if err != nil {
			return err
		}
		for _, name := range older { // first, for the disk may be short of room
			if err := os.RemoveAll(name); err != nil {
				return err
			}
		}
		aside := filepath.Join(dir, damagedPrefix+now.UTC().Format("20060102T150405Z"))
		if err := durable.Move(filepath.Join(dir, dataDir), aside); err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	left := record{Schema: 1, Founded: now.UTC().Truncate(time.Second), Engine: ownEngine}
	if l.record != nil {
		left = *l.record
	}
	left.Left, left.Damaged, left.Superseded = true, "", ""
	return l.write(left)
}

func (r record) encode() ([]byte, error) {
	b, err := json.MarshalIndent(r, "", "  ")
	return append(b, '\n'), err
}

func (l look) write(r record) error {
	b, err := r.encode()
	if err == nil {
		err = l.dir.Write(recordFile, b)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", recordFile, err)
	}
	return nil
}
