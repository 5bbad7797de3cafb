package operation

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/store"
)

const (
	defaultKeep = 50
	maxError    = 2000 // bytes

	actionCancel = "cancel operation"
)

// Runner records, runs and cancels the operations of one kind.
type Runner struct {
	store *store.Store
	kind  Kind

	mu        sync.Mutex         // guards the fields below, which are by ID
	pending   map[string]Work    // work of the requests whose operations have not ended
	executing map[string]*Handle // operations in [Runner.Execute]
}

// NewRunner returns the runner of a kind.
func NewRunner(s *store.Store, kind Kind) *Runner {
	if kind.Records == nil {
		kind.Records = sharedTable()
	}
	return &Runner{store: s, kind: kind, pending: map[string]Work{}, executing: map[string]*Handle{}}
}

// NewID returns a random ID, for a request that needs it before its operation is recorded.
func NewID() string { return strings.ToLower(rand.Text()[:16]) }

// Source returns the runner's contribution to an [Index].
func (r *Runner) Source() Source {
	return Source{Tables: r.kind.Records.Tables(), List: r.List, Cancel: r.Cancel}
}

// List returns the operations, the oldest first.
func (r *Runner) List(tx *store.Tx) []api.Operation {
	list := slices.DeleteFunc(r.kind.Records.List(tx), func(op api.Operation) bool { return op.Kind != r.kind.Name })
	sortByAge(list)
	return list
}

func sortByAge(list []api.Operation) {
	slices.SortStableFunc(list, func(a, b api.Operation) int { return a.Started.Compare(b.Started) })
}

// Running returns the operations that have not ended, the oldest first.
func (r *Runner) Running(tx *store.Tx) []api.Operation {
	return slices.DeleteFunc(r.List(tx), api.Operation.HasEnded)
}

// find returns the operation with an ID, or nil.
func find(list []api.Operation, id string) *api.Operation {
	if i := slices.IndexFunc(list, func(op api.Operation) bool { return op.ID == id }); i >= 0 {
		return &list[i]
	}
	return nil
}

func notFound(id string) error {
	problem := api.NotFound.Errorf("cannot find operation %.80q: only the recent ones are kept", id)
	problem.Hint = "run roost operation list"
	return problem
}

// Start records an operation, which [Runner.Run] then executes. If work is nil, that of the kind applies.
func (r *Runner) Start(ctx context.Context, by store.Actor, in Request, work Work) (op *api.Operation, err error) {
	in.ID = cmp.Or(in.ID, NewID())
	r.setPending(in.ID, work)
	_, err = r.store.Update(ctx, func(tx *store.Tx) error {
		op, err = r.Begin(tx, by, in)
		return err
	})
	if err != nil {
		r.setPending(in.ID, nil)
		return nil, err
	}
	return op, nil
}

// setPending keeps the work of a request, or forgets it for nil.
func (r *Runner) setPending(id string, work Work) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if work == nil {
		delete(r.pending, id)
	} else {
		r.pending[id] = work
	}
}

// Begin records an operation in the caller's transaction, and removes the oldest ones that have ended.
func (r *Runner) Begin(tx *store.Tx, by store.Actor, in Request) (*api.Operation, error) {
	op := &api.Operation{
		ID: cmp.Or(in.ID, NewID()), Kind: r.kind.Name, Action: in.Action, Subject: in.Subject, By: by.Name,
		State: api.Running, Step: in.Step, Cancelable: in.Cancelable, Started: tx.Now(),
	}
	if in.Prepare != nil {
		if err := in.Prepare(tx, op.ID); err != nil {
			return nil, err
		}
	}
	r.kind.Records.Put(tx, *op)
	ended := slices.DeleteFunc(r.List(tx), func(old api.Operation) bool { return !old.HasEnded() })
	for _, old := range ended[:max(0, len(ended)-cmp.Or(r.kind.Keep, defaultKeep))] {
		r.kind.Records.Delete(tx, old.ID)
	}
	if !in.Routine {
		tx.Audit(by, op.Action, r.auditSubject(op), in.Detail)
	}
	return op, nil
}

func (r *Runner) auditSubject(op *api.Operation) string {
	return cmp.Or(r.kind.AuditSubject, op.Subject)
}

// End records the result of an operation in the caller's transaction, unless it has ended already. The work of a kind
// need not call it. [Records] may turn a success into a failure, such as that of a job with a failed item.
func (r *Runner) End(tx *store.Tx, id string, failure error) {
	op := find(r.Running(tx), id)
	if op == nil {
		return
	}
	op.State = api.Done
	if failure != nil {
		op.State = api.Failed
	}
	op.Ended = tx.Now()
	setStep(op, "", false)
	setFailure(op, failure)
	r.kind.Records.Put(tx, *op)
	if stored := find(r.List(tx), id); stored != nil && stored.State == api.Failed {
		action := cmp.Or(r.kind.FailureAction, op.Action)
		tx.AuditResult(store.Actor{Name: op.By}, action, r.auditSubject(op), "failed", stored.Error)
	}
}

func setStep(op *api.Operation, step string, cancelable bool) {
	op.Step = step
	op.Cancelable = cancelable
	op.Progress = 0
	op.Blocker = ""
}

func setFailure(op *api.Operation, failure error) {
	op.Error = ""
	op.Code = api.CodeOf(failure)
	if failure != nil {
		op.Error = api.Sanitize(failure.Error(), maxError)
	}
}

// Cancel cancels an operation, and returns it. The operation keeps running until its work and its cleanup have
// returned. Cancel may be repeated. Its error has [api.CodeNotCancelable] if the current step does not allow it.
func (r *Runner) Cancel(ctx context.Context, by store.Actor, id string) (op *api.Operation, err error) {
	_, err = r.store.Update(ctx, func(tx *store.Tx) error {
		if err := r.cancel(tx, by, id); err != nil {
			return err
		}
		op = find(r.List(tx), id)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if h := r.handle(id); h != nil {
		h.signalCancellation()
	}
	return op, nil
}

func (r *Runner) cancel(tx *store.Tx, by store.Actor, id string) error {
	op := find(r.List(tx), id)
	switch {
	case op == nil:
		return notFound(id)
	case op.Canceled:
		return nil
	case op.HasEnded() || !op.Cancelable:
		return notCancelable(op)
	}
	op.Canceled = true
	op.Cancelable = false
	setFailure(op, ErrCanceled)
	r.kind.Records.Put(tx, *op)
	tx.Audit(by, cmp.Or(r.kind.CancelAction, actionCancel), r.auditSubject(op), op.Action)
	if r.kind.CleanUp == nil && !r.isActive(id) { // it waits for its turn
		r.End(tx, id, ErrCanceled)
	}
	return nil
}

func notCancelable(op *api.Operation) error {
	problem := api.Conflict.Errorf("cannot cancel operation %s: it has ended", op.ID)
	if !op.HasEnded() {
		problem = api.Conflict.Errorf("cannot cancel operation %s: its step %q must not be interrupted",
			op.ID, cmp.Or(op.Step, "starting"))
		problem.Hint = "run roost operation wait " + op.ID
	}
	return problem.WithCode(api.CodeNotCancelable)
}

// handle returns the handle of an operation that is executing, or nil.
func (r *Runner) handle(id string) *Handle {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.executing[id]
}

// isActive reports whether this process executes an operation, or is about to.
func (r *Runner) isActive(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.executing[id] != nil || r.pending[id] != nil
}
