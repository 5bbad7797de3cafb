package host

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images/durable"
)

// Workloads are the pods and VMs of a host.
type Workloads interface {
	// Drain cordons the host and evicts its workloads; if forced, it terminates them. It returns those that remain,
	// each with the reason.
	Drain(ctx context.Context, force bool) []string
	// Uncordon allows workloads again. It does not undo a cordon that another client set.
	Uncordon(ctx context.Context) error
}

const lockFile = "lock.json"

// lockRecord is the lock of this host, persisted before it is drained.
type lockRecord struct {
	ID       string `json:"id,omitempty"` // empty: not locked
	Force    bool   `json:"force,omitempty"`
	Cordoned bool   `json:"cordoned,omitempty"` // the host has not been uncordoned since it was locked or drained

	MoveDisks bool `json:"moveDisks,omitempty"`
}

// Locks is the [Part] that keeps this host drained while an operator has locked it, including across restarts. It
// also uncordons the host after a planned restart.
type Locks struct {
	Workloads Workloads
	Files     Files
	Interval  time.Duration // interval between drains of a locked host; 5 s if zero
	OnTrial   func() bool   // reports whether the host may still roll back without notice; may be nil
	Log       *slog.Logger

	mu      sync.Mutex // guards the fields below
	record  lockRecord
	moving  bool          // workloads are moving away for a restart
	drained string        // ID of the lock for which the host was drained in this boot
	left    []string      // remaining workloads
	change  chan struct{} // closed and replaced with each new record
}

// Load reads the last lock.
func (l *Locks) Load() error {
	l.change = make(chan struct{})
	if _, err := durable.ReadJSON(l.Files.Read, lockFile, &l.record); err != nil {
		return fmt.Errorf("cannot read %s: %w", lockFile, err)
	}
	return nil
}

// Locked reports whether workloads must not run.
func (l *Locks) Locked() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record.ID != ""
}

// Drained reports whether the host is locked, and its workloads were evicted.
func (l *Locks) Drained() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record.ID != "" && l.drained == l.record.ID && len(l.left) == 0
}

// Cordoned reports whether no workload may be scheduled to the host.
func (l *Locks) Cordoned() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record.Cordoned
}

// MovesDisks reports whether the host is locked in order to move the local disks of VMs to Ceph.
func (l *Locks) MovesDisks() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record.MoveDisks
}

// Report adds the lock in effect and the remaining workloads.
func (l *Locks) Report(_ context.Context, r *api.Report) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Cordoned = r.Cordoned || l.record.Cordoned
	if l.record.ID != "" && l.drained == l.record.ID {
		r.Locked = l.drained
		r.Left = l.left
	}
	return nil
}

// Apply adopts the desired lock state from the orders.
func (l *Locks) Apply(_ context.Context, orders *api.Orders) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := lockRecord{Cordoned: l.record.Cordoned}
	if orders.Lock != nil {
		next = lockRecord{ID: orders.Lock.ID, Force: orders.Lock.Force, Cordoned: true,
			MoveDisks: orders.Lock.MoveDisks}
	}
	return l.saveLocked(next)
}

// BeginMove records that the host is cordoned for a planned restart. The record is that of a lock that has ended, so
// the next boot uncordons the host, even after a power loss.
func (l *Locks) BeginMove() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := l.record
	next.Cordoned = true
	l.moving = true
	return l.saveLocked(next)
}

// EndMove uncordons the host now, unless it is locked. After an error, Run retries.
func (l *Locks) EndMove(ctx context.Context) error {
	l.mu.Lock()
	record := l.record
	l.moving = false
	l.mu.Unlock()
	if record.ID != "" || !record.Cordoned {
		return nil
	}
	return l.reconcile(ctx, record)
}

// saveLocked persists a record if it changed. The caller holds the mutex.
func (l *Locks) saveLocked(next lockRecord) error {
	if next == l.record {
		return nil
	}
	b, err := json.Marshal(next)
	if err == nil {
		err = l.Files.Write(lockFile, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", lockFile, err)
	}
	l.record = next
	close(l.change)
	l.change = make(chan struct{})
	return nil
}

// Run drains the host while it is locked and uncordons it afterward, until ctx ends.
func (l *Locks) Run(ctx context.Context) error {
	if l.Interval == 0 {
		l.Interval = 5 * time.Second
	}
	for ctx.Err() == nil {
		l.mu.Lock()
		record := l.record
		changed := l.change
		moving := l.moving
		l.mu.Unlock()
		if record == (lockRecord{}) {
			select {
			case <-ctx.Done():
			case <-changed:
			}
			continue
		}
		if record.ID == "" && (moving || l.OnTrial != nil && l.OnTrial()) {
			pause(ctx, moveInterval, changed)
			continue
		}
		if err := l.reconcile(ctx, record); err != nil && ctx.Err() == nil {
			l.Log.Warn("cannot uncordon the host, retrying", "error", err)
		}
		pause(ctx, l.Interval, changed)
	}
	return nil
}

func (l *Locks) reconcile(ctx context.Context, record lockRecord) error {
	if record.ID == "" {
		if err := l.Workloads.Uncordon(ctx); err != nil {
			return err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.record != record || l.moving {
			return nil // cordoned again meanwhile
		}
		return l.saveLocked(lockRecord{})
	}
	left := l.Workloads.Drain(ctx, record.Force)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.drained != record.ID || !slices.Equal(left, l.left) {
		l.Log.Info("the host is locked", "left", left)
	}
	l.drained = record.ID
	l.left = left
	return nil
}
