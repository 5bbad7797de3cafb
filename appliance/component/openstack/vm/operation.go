package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// The actions of operations and of the audit log. They are stored, and never change.
const (
	ActionCreate         = api.VMCreation
	ActionCancel         = "cancel creation of VM"
	ActionWriteDisk      = "write disk of imported VM"
	ActionCommit         = "commit import of VM"
	ActionConsole        = "open console of VM"
	ActionStart          = "start VM"
	ActionStop           = "stop VM"
	ActionRestart        = "restart VM"
	ActionResize         = "resize VM"
	ActionMigrate        = "migrate VM"
	ActionDelete         = "delete VM"
	ActionAddDisk        = "add disk to VM"
	ActionRemoveDisk     = "remove disk of VM"
	ActionAddNIC         = "add NIC to VM"
	ActionRemoveNIC      = "remove NIC of VM"
	ActionSnapshot       = "take snapshot of VM"
	ActionRevert         = "revert VM"
	ActionDeleteSnapshot = "delete snapshot of VM"
	ActionRestoreVolume  = "restore volume"
	ActionRestoreImage   = "restore image"
	ActionRestoreDisks   = "restore disks in place"
)

const (
	kind       = "vm-operation"
	maxRecords = 200 // of operations that have ended
	maxRunning = 50

	operationTimeout = 20 * time.Minute
	copyTimeout      = 6 * time.Hour // of an operation that may copy a disk or memory
	cleanupTimeout   = 30 * time.Minute
	cleanupAttempts  = 5 // that OpenStack refuses; those during an outage do not count
)

var (
	// ErrCanceled ends an operation that was canceled.
	ErrCanceled    = errors.New(api.VMCanceled)
	errInterrupted = errors.New("the controller restarted or failed over meanwhile")
)

func records() store.Table[api.VMOperation] { return store.TableOf[api.VMOperation](kind) }

func subject(name string) string { return "vm/" + name }

// history returns the operations, the oldest first.
func history(tx *store.Tx) []*api.VMOperation {
	all := records().List(tx)
	slices.SortStableFunc(all, func(a, b *api.VMOperation) int { return a.Started.Compare(b.Started) })
	return all
}

func hasEnded(op *api.VMOperation) bool { return op.State != api.Running }

func (m *Manager) running(ctx context.Context) (list []*api.VMOperation, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		list = slices.DeleteFunc(history(tx), hasEnded)
		return nil
	})
	return list, err
}

// Operations returns the recent operations on a VM, or on all if ref is empty.
func (m *Manager) Operations(ctx context.Context, ref string) (*api.VMOperations, error) {
	out := &api.VMOperations{}
	return out, m.config.Store.View(ctx, func(tx *store.Tx) error {
		out.Items = []api.VMOperation{}
		for _, op := range history(tx) {
			if ref == "" || op.Name == ref || op.VM == ref {
				out.Items = append(out.Items, *op)
			}
		}
		return nil
	})
}

// Operation returns one operation.
func (m *Manager) Operation(ctx context.Context, id string) (op *api.VMOperation, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		op, err = lookUp(tx, id)
		return err
	})
	return op, err
}

func lookUp(tx *store.Tx, id string) (*api.VMOperation, error) {
	if op := records().Get(tx, id); op != nil {
		return op, nil
	}
	return nil, api.NotFound.Errorf("cannot find operation %.80q: only the last %d are kept", id, maxRecords)
}

// Cancel has a creation undone, unless it is complete already.
func (m *Manager) Cancel(ctx context.Context, by store.Actor, id string) (op *api.VMOperation, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		switch op, err = lookUp(tx, id); {
		case err != nil:
			return err
		case op.Action != ActionCreate:
			return api.Conflict.Errorf("cannot cancel operation %s: only a creation can be canceled", id)
		case op.State == api.Running && op.Error == "":
			op.Error = ErrCanceled.Error()
			records().PutAs(tx, id, op)
			tx.Audit(by, ActionCancel, subject(op.Name), "")
		}
		return nil
	})
	return op, err
}

// overrides reports whether an action may start during another. Nova keeps a task forever if its message is lost, and
// then only a reset or a deletion helps. [checkState] refuses a restart that is not forced.
func overrides(action, other string) bool {
	if action == ActionRestart {
		return other == ActionStart || other == ActionStop || other == ActionRestart
	}
	return action == ActionDelete && other != ActionCreate && other != ActionDelete
}

// checkIdle returns an error if another operation excludes a new one.
func checkIdle(tx *store.Tx, op *api.VMOperation) error {
	running := slices.DeleteFunc(records().List(tx), hasEnded)
	if len(running) >= maxRunning {
		return api.Busy.Errorf("%d operations on VMs are in progress", len(running))
	}
	for _, other := range running {
		same := other.VM == op.VM && op.VM != "" || other.Name == op.Name && (other.VM == "" || op.VM == "")
		if same && !overrides(op.Action, other.Action) {
			return conflict("roost vm show "+op.Name+" has its progress", "the operation %q of %s is in progress",
				other.Action, other.By)
		}
	}
	return nil
}

// begin records an operation, which [Manager.Run] then starts.
func (m *Manager) begin(ctx context.Context, by store.Actor, op *api.VMOperation, j *job) error {
	m.pending.Store(j.operation, j)
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if err := checkIdle(tx, op); err != nil {
			return err
		}
		ended := slices.DeleteFunc(history(tx), func(op *api.VMOperation) bool { return !hasEnded(op) })
		for _, old := range ended[:max(0, len(ended)-maxRecords)] {
			records().Delete(tx, old.ID)
		}
		op.ID, op.By, op.State, op.Started = j.operation, operatorOf(by), api.Running, tx.Now()
		records().PutAs(tx, op.ID, op)
		tx.Audit(by, op.Action, subject(op.Name), strings.TrimSpace(op.VM+" "+j.detail))
		return nil
	})
	if err != nil {
		m.pending.Delete(j.operation)
	}
	return err
}

// Run runs the operations while this controller is active. It cleans up after those that were interrupted.
func (m *Manager) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	started := map[string]bool{}
	m.config.Store.Follow(ctx, []string{kind}, 0, time.Minute, func(context.Context) {
		running, err := m.running(ctx)
		if err != nil {
			return // another controller takes over, or the next call succeeds
		}
		before := started
		started = map[string]bool{}
		for _, op := range running {
			if started[op.ID] = true; !before[op.ID] {
				group.Go(func() { m.finish(ctx, op, m.execute(ctx, op)) })
			}
		}
	})
	return nil
}

// update changes the record of an operation.
func (m *Manager) update(ctx context.Context, id string, change func(*store.Tx, *api.VMOperation)) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if op := records().Get(tx, id); op != nil {
			change(tx, op)
			records().PutAs(tx, id, op)
		}
		return nil
	})
	return err
}

// execute runs the steps of an operation. A cancellation takes effect only between requests, because the cleanup would
// miss the result of one that is still in progress.
func (m *Manager) execute(ctx context.Context, op *api.VMOperation) (err error) {
	id, timeout := op.ID, operationTimeout
	if slices.Contains([]string{ActionCreate, ActionResize, ActionMigrate, ActionSnapshot, ActionRevert}, op.Action) {
		timeout = copyTimeout
	}
	found, ok := m.pending.LoadAndDelete(id)
	if !ok {
		sleep.For(ctx, 10*m.config.Pause) // for the last request of the previous controller
		return errInterrupted
	}
	j := found.(*job)
	if timeout = cmp.Or(j.timeout, timeout); j.release != nil {
		defer func() { j.release(err) }()
	}
	j.canceled = func(ctx context.Context) error {
		if op, err := m.Operation(ctx, id); err == nil && op.Error != "" || j.abandoned.Load() {
			return ErrCanceled
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, s := range j.steps {
		// Only the active controller can write, so one that was replaced stops here.
		err := m.update(ctx, id, func(_ *store.Tx, op *api.VMOperation) { op.Step = s.name })
		if err := cmp.Or(err, j.canceled(ctx)); err != nil {
			return err
		}
		if err := s.run(ctx); err != nil && ctx.Err() != nil {
			return fmt.Errorf("OpenStack is still %s after %.0f minutes", s.name, timeout.Minutes())
		} else if err != nil {
			return err
		}
	}
	return nil
}

// finish cleans up after an operation, and ends its record. If ctx ends first, the next active controller does that.
func (m *Manager) finish(ctx context.Context, op *api.VMOperation, failure error) {
	persist := func(change func(*store.Tx, *api.VMOperation)) {
		for ctx.Err() == nil && m.update(ctx, op.ID, change) != nil {
			sleep.For(ctx, m.config.Pause)
		}
	}
	if failure != nil {
		persist(func(_ *store.Tx, op *api.VMOperation) {
			op.Step, op.Error = "cleaning up", cmp.Or(op.Error, failure.Error())
		})
	}
	complete, err := m.cleanUp(ctx, op)
	persist(func(tx *store.Tx, op *api.VMOperation) {
		if complete != "" { // a failure after the last step's request has changed nothing
			op.VM, op.Error = complete, ""
		}
		if err != nil {
			op.Error = strings.TrimPrefix(fmt.Sprintf("%s; its cleanup has failed: %v", op.Error, err), "; ")
		}
		op.State, op.Step, op.Ended = api.Done, "", tx.Now()
		if op.Error != "" {
			op.State = api.Failed
			tx.AuditResult(store.Actor{Name: "operator/" + op.By}, op.Action, subject(op.Name), "failed", op.Error)
		}
	})
}

// cleanUp returns the ID of the VM that the operation has completed, if there is one.
func (m *Manager) cleanUp(ctx context.Context, op *api.VMOperation) (complete string, err error) {
	attempt := func() error {
		ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
		defer cancel()
		c, err := m.connect(ctx)
		if err != nil {
			return err
		}
		c.operation = op.ID
		complete, err = c.cleanUp(ctx, op)
		return err
	}
	for refused := 0; ; {
		if err = attempt(); !errors.As(err, &outage{}) {
			refused++
		}
		if err == nil || err == context.DeadlineExceeded || refused == cleanupAttempts ||
			!sleep.For(ctx, 2*m.config.Pause) {
			return complete, err
		}
	}
}
