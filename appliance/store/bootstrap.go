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

// metadataFile is stored next to etcd's data and proves that a store existed. It prevents a lost store from being
// mistaken for one that has not been bootstrapped yet.
const metadataFile = "store.json"

// diskMetadata is the content of metadataFile.
type diskMetadata struct {
	Schema  int       `json:"schema"`
	Cluster string    `json:"cluster"` // etcd's IDs, in hexadecimal
	Member  string    `json:"member"`
	Created time.Time `json:"founded"` // or when it was adopted from a release that wrote no metadata
	Engine  string    `json:"engine"`  // newest etcd version whose storage format the data may have

	Others map[string]string `json:"others,omitempty"` // peer URLs of the other voters, by name
	Left   bool              `json:"left,omitempty"`   // the data was moved aside, and this member must rejoin

	Damaged string `json:"damaged,omitempty"` // why etcd could not read the data of this cluster member

	Learners   map[string]string `json:"learners,omitempty"`   // peer URLs of the other learners, by name
	Superseded string            `json:"superseded,omitempty"` // peer URL of a member that has formed a new cluster
}

// replicated reports whether other members have a copy of the data. The receiver may be nil.
func (r *diskMetadata) replicated() bool { return r != nil && len(r.Others)+len(r.Learners) > 0 }

// Replicated reports whether other members had a copy of the data in Dir when this member last ran. If so, a backup
// must not replace the data, because the copies are newer.
func (c Config) Replicated() (bool, error) {
	d, err := readDiskState(c.Dir)
	return d.meta.replicated(), err
}

// ErrLost means that the site's store is missing from its directory, or that a different store is there.
var ErrLost = errors.New("the store is lost")

// ErrDamaged means that etcd cannot read its data.
var ErrDamaged = errors.New("its data are damaged")

// ErrNotMember means that a node is no longer a member of its cluster: it was removed, or its data is missing or
// damaged. The other members have the site's data, so the node must neither bootstrap a new store nor restore a
// backup. It should call [MoveAside] and join as a new member.
var ErrNotMember = errors.New("this member has left the store")

var errRemoved = fmt.Errorf("%w: it was removed from the cluster", ErrNotMember)

// diskState describes a store's directory before etcd starts.
type diskState struct {
	dir     *durable.Dir
	meta    *diskMetadata // nil if there is none
	hasData bool
}

func readDiskState(dir string) (d diskState, err error) {
	d.dir, err = durable.Open(dir, 0o600)
	if err != nil {
		return d, err
	}
	// Without a write-ahead log, etcd bootstraps a new store.
	logs, err := filepath.Glob(filepath.Join(dir, "etcd/member/wal/*.wal"))
	if err != nil {
		return d, err
	}
	d.hasData = len(logs) > 0
	b, err := d.dir.Read(metadataFile)
	if errors.Is(err, fs.ErrNotExist) {
		return d, nil
	}
	if err == nil {
		d.meta = &diskMetadata{}
		err = json.Unmarshal(b, d.meta)
	}
	if err != nil {
		return d, fmt.Errorf("cannot read %s: %w; the data next to it may be intact: move only this file away and start again",
			filepath.Join(dir, metadataFile), err)
	}
	return d, nil
}

// joins reports whether the store must start as a new member of an existing cluster. An interrupted join starts over.
func (d diskState) joins(peer *Peer) bool {
	if peer == nil || len(peer.Join) == 0 {
		return false
	}
	return d.meta == nil && !d.hasData || d.meta != nil && d.meta.Left
}

// clear removes any old data before a join. It first records that data found from now on may be incomplete.
func (d diskState) clear(dir string, now time.Time) error {
	if d.meta == nil {
		begun := diskMetadata{Schema: 1, Created: now.UTC().Truncate(time.Second), Engine: builtinVersion, Left: true}
		if err := d.write(begun); err != nil {
			return err
		}
	}
	return os.RemoveAll(filepath.Join(dir, dataDir))
}

// fatalHandler wraps the function that is called when etcd exits the process. If etcd exits before it has opened the
// data of a cluster member, the data is marked as damaged and not opened again, since other members have a copy. A
// full disk is not evidence of damage.
func (d diskState) fatalHandler(onFatal func(error), opened *atomic.Bool) func(error) {
	if !d.meta.replicated() {
		return onFatal
	}
	return func(err error) {
		if !opened.Load() && !strings.Contains(err.Error(), syscall.ENOSPC.Error()) {
			next := *d.meta
			next.Damaged = err.Error()
			err = errors.Join(err, d.write(next))
		}
		if onFatal != nil {
			onFatal(err)
		}
	}
}

// check returns an error unless etcd may start on the existing data, or bootstrap a new store.
func (d diskState) check(mayBootstrap bool) error {
	switch {
	case d.meta != nil && d.meta.Superseded != "":
		return superseded(d.meta.Superseded)
	case d.meta != nil && d.meta.Damaged != "":
		return d.classify(fmt.Errorf("%w: %s", ErrDamaged, d.meta.Damaged))
	case d.hasData:
		return nil
	case d.meta != nil && d.meta.Left:
		return fmt.Errorf("%w: its data was moved aside, and it has not rejoined the cluster", ErrNotMember)
	case d.meta != nil:
		return d.classify(fmt.Errorf(
			"%w: according to %s it was created at %s, but its data is gone",
			ErrLost,
			metadataFile,
			d.meta.Created.Format(time.DateTime),
		))
	case !mayBootstrap:
		return fmt.Errorf("%w: there is no data, and no new store was requested", ErrLost)
	}
	return nil
}

// classify turns a loss of data into [ErrNotMember] if other members have a copy.
func (d diskState) classify(err error) error {
	if !d.meta.replicated() || !errors.Is(err, ErrLost) && !errors.Is(err, ErrDamaged) {
		return err
	}
	err = fmt.Errorf("%w: %v", ErrNotMember, err) // not wrapped: a caller that sees ErrLost restores a backup
	if len(d.meta.Others) > 0 {
		return err
	}
	return fmt.Errorf("%w; the controller at %s has a copy: run roostd control alone there, or here if that one is "+
		"lost too", err, strings.Join(slices.Sorted(maps.Values(d.meta.Learners)), ", "))
}

// recordUpgrade records that this program's etcd may upgrade the storage format from now on.
func (d diskState) recordUpgrade() error {
	if d.meta == nil || d.meta.Engine == builtinVersion {
		return nil
	}
	next := *d.meta
	next.Engine = builtinVersion
	return d.write(next)
}

// recordIdentity records the IDs of the open store and the etcd version that may write its format. If they are
// recorded already, it verifies the IDs.
func (d diskState) recordIdentity(now time.Time, cluster, member, engine string) error {
	next := diskMetadata{
		Schema: 1, Cluster: cluster, Member: member, Created: now.UTC().Truncate(time.Second), Engine: engine,
	}
	if d.meta != nil && !d.meta.Left {
		if d.meta.Cluster != cluster || d.meta.Member != member {
			return d.classify(fmt.Errorf("%w: the data belongs to another store, %s; since %s it was store %s",
				ErrLost, cluster,
				d.meta.Created.Format(time.DateTime), d.meta.Cluster))
		}
		return nil
	}
	return d.write(next)
}

// MemberIn returns the ID of the member whose data is in dir, and the peer URLs of the other voters when it last ran,
// by name. The ID is empty if the member has left the cluster or never joined it.
func MemberIn(dir string) (id string, others map[string]string, err error) {
	d, err := readDiskState(dir)
	if err != nil || d.meta == nil {
		return "", nil, err
	}
	if !d.meta.Left {
		id = d.meta.Member
	}
	return id, d.meta.Others, nil
}

// recordPeers records the other members.
func (d diskState) recordPeers(voters, learners map[string]string) error {
	return d.update(func(r *diskMetadata) {
		r.Others = voters
		r.Learners = learners
	})
}

// update changes the metadata on disk. It writes the file only if the content differs.
func (d diskState) update(change func(*diskMetadata)) error {
	before, err := d.dir.Read(metadataFile)
	if err != nil {
		return err
	}
	var r diskMetadata
	if err := json.Unmarshal(before, &r); err != nil {
		return err
	}
	change(&r)
	if after, err := r.encode(); err == nil && bytes.Equal(before, after) {
		return nil
	}
	return d.write(r)
}

// ClearDamaged removes the mark of damage, so that etcd tries to open the data again.
func ClearDamaged(dir string) error {
	d, err := readDiskState(dir)
	if err != nil || d.meta == nil || d.meta.Damaged == "" {
		return err
	}
	next := *d.meta
	next.Damaged = ""
	return d.write(next)
}

const damagedPrefix = "damaged-"

// MoveAside moves away the data of a member that has left the cluster, so that it can rejoin. Only the newest such
// copy is kept. The call is safe to repeat after a crash.
func MoveAside(dir string, now time.Time) error {
	if err := moveAside(dir, now); err != nil {
		return fmt.Errorf("cannot move the store's data aside: %w", err)
	}
	return nil
}

func moveAside(dir string, now time.Time) error {
	d, err := readDiskState(dir)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, dataDir)); err == nil {
		older, err := filepath.Glob(filepath.Join(dir, damagedPrefix+"*"))
		if err != nil {
			return err
		}
		for _, name := range older { // first, because the disk may be nearly full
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
	left := diskMetadata{Schema: 1, Created: now.UTC().Truncate(time.Second), Engine: builtinVersion}
	if d.meta != nil {
		left = *d.meta
	}
	left.Left = true
	left.Damaged = ""
	left.Superseded = ""
	return d.write(left)
}

func (r diskMetadata) encode() ([]byte, error) {
	b, err := json.MarshalIndent(r, "", "  ")
	return append(b, '\n'), err
}

func (d diskState) write(r diskMetadata) error {
	b, err := r.encode()
	if err == nil {
		err = d.dir.Write(metadataFile, b)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", metadataFile, err)
	}
	return nil
}
