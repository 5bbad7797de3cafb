package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/operation"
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
	ActionPowerOff       = "power off VM"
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
	kind       = "vm-operation" // frozen: stored
	maxRecords = 200            // records of operations that have ended
	maxRunning = 50

	cleanupTimeout  = 30 * time.Minute
	cleanupAttempts = 5 // attempts that OpenStack refuses; those during an outage do not count

	operatorPrefix = "operator/" // prefix of an actor; the records omit it
)

func records() store.Table[api.VMOperation] { return store.TableOf[api.VMOperation](kind) }

// operationKind describes the operations. Their work is only in memory, so a failover fails them.
func (m *Manager) operationKind() operation.Kind {
	return operation.Kind{
		Name:    "vm",
		Records: operation.Table[api.VMOperation]{Name: kind, Read: readRecord, Write: writeRecord},
		Keep:    maxRecords,
		CleanUp: m.conclude,
		Grace:   10 * m.config.Pause,

		CancelAction: ActionCancel,
	}
}

func readRecord(r *api.VMOperation) api.Operation {
	return api.Operation{
		ID: r.ID, Kind: "vm", Action: r.Action, Subject: subject(r.Name), By: operatorPrefix + r.By, PartOf: r.PartOf,
		State: r.State, Step: r.Step, Cancelable: r.Cancelable, Canceled: r.ErrorCode == api.CodeCanceled,
		Started: r.Started, Ended: r.Ended, Error: r.Error, Code: r.ErrorCode,
	}
}

func writeRecord(r *api.VMOperation, op api.Operation) {
	r.ID = op.ID
	r.By = strings.TrimPrefix(op.By, operatorPrefix)
	r.State = op.State
	r.Step = op.Step
	r.Cancelable = op.Cancelable
	r.Started = op.Started
	r.Ended = op.Ended
	r.Error = op.Error
	r.ErrorCode = op.Code
}

// Run runs the operations while this controller is active. It cleans up after those that were interrupted.
func (m *Manager) Run(ctx context.Context) error { return m.runner.Run(ctx) }

// OperationSource returns the operations on VMs, for an [operation.Index].
func (m *Manager) OperationSource() operation.Source { return m.runner.Source() }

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

// Cancel has a creation undone, unless it is complete already or is being completed.
func (m *Manager) Cancel(ctx context.Context, by store.Actor, id string) (*api.VMOperation, error) {
	op, err := m.Operation(ctx, id)
	if err != nil {
		return nil, err
	}
	if op.Action != ActionCreate {
		return nil, api.Conflict.Errorf("cannot cancel operation %s: only a creation can be canceled", id).
			WithCode(api.CodeNotCancelable)
	}
	if restore, ok := m.restores.Load(id); ok {
		_, err = restore.(*operation.Handle).Cancel(ctx, by)
	} else {
		_, err = m.runner.Cancel(ctx, by, id)
	}
	if err != nil && !api.CodeNotCancelable.In(err) {
		return nil, err
	}
	return m.Operation(ctx, id)
}

// overrides reports whether an action may start during another. Nova keeps a task forever if its message is lost, and
// then only a reset or a deletion helps. [checkState] refuses a restart that is not forced.
func overrides(action, other string) bool {
	if action == ActionRestart {
		return other == ActionStart || other == ActionStop || other == ActionPowerOff || other == ActionRestart
	}
	if action == ActionPowerOff {
		return other == ActionStop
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
		if same && op.Action == ActionDelete && other.Action == ActionCreate {
			return conflict("roost vm delete "+op.Name+" cancels that", "it is being created by %s", other.By)
		}
		if same && !overrides(op.Action, other.Action) {
			return conflict("roost vm show "+op.Name+" has its progress", "the operation %q of %s is in progress",
				other.Action, other.By)
		}
	}
	return nil
}

// begin records the operation of a job, which [Manager.Run] then starts. It completes op.
func (m *Manager) begin(ctx context.Context, by store.Actor, op *api.VMOperation, j *job) error {
	j.timeout = cmp.Or(j.timeout, timeoutOf(op.Action))
	request := requestFor(op, j)
	request.Cancelable = len(j.steps) > 0 && j.steps[0].cancelable
	started, err := m.runner.Start(ctx, by, request, j.work)
	if err != nil {
		return err
	}
	writeRecord(op, *started)
	return nil
}

// requestFor returns the request that stores op, unless another operation excludes it.
func requestFor(op *api.VMOperation, j *job) operation.Request {
	return operation.Request{
		ID: j.operation, Action: op.Action, Subject: subject(op.Name),
		Detail: strings.TrimSpace(op.VM + " " + j.detail),
		Prepare: func(tx *store.Tx, id string) error {
			if err := checkIdle(tx, op); err != nil {
				return err
			}
			records().PutAs(tx, id, op)
			return nil
		},
	}
}

// edit changes the record of an operation, if it exists.
func edit(tx *store.Tx, id string, change func(*api.VMOperation)) {
	if op := records().Get(tx, id); op != nil {
		change(op)
		records().PutAs(tx, id, op)
	}
}

// conclude cleans up after an operation, and returns its result.
func (m *Manager) conclude(ctx context.Context, h *operation.Handle, failure error) error {
	op, err := m.Operation(ctx, h.ID())
	for err != nil && sleep.For(ctx, m.config.Pause) {
		op, err = m.Operation(ctx, h.ID())
	}
	if err != nil {
		return err // the next active controller cleans up
	}
	complete, err := m.cleanUp(ctx, op)
	if complete != "" { // a failure after the last step's request has changed nothing
		failure = nil
		h.AtEnd(func(tx *store.Tx) { edit(tx, op.ID, func(op *api.VMOperation) { op.VM = complete }) })
	}
	switch {
	case err == nil:
		return failure
	case failure == nil:
		return fmt.Errorf("its cleanup has failed: %v", err)
	}
	return fmt.Errorf("%v; its cleanup has failed: %v", failure, err)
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
