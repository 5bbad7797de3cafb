package operation

import (
	"context"
	"errors"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// StepCleaningUp is the step of an operation whose work has failed or was canceled.
const StepCleaningUp = "cleaning up"

// Run executes the operations concurrently while this controller is active, including those of its predecessor.
func (r *Runner) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	started := map[string]context.CancelFunc{}
	r.store.Follow(ctx, r.kind.Records.Tables(), 0, time.Minute, func(context.Context) {
		var running []api.Operation
		err := r.store.View(ctx, func(tx *store.Tx) error {
			running = r.Running(tx)
			return nil
		})
		if err != nil {
			return // another controller takes over, or the next call succeeds
		}
		for id, stop := range started {
			if find(running, id) == nil {
				stop()
				delete(started, id)
				r.setPending(id, nil)
			}
		}
		for _, op := range running {
			if started[op.ID] != nil {
				continue
			}
			executing, stop := context.WithCancel(ctx)
			started[op.ID] = stop
			group.Go(func() { r.Execute(executing, op.ID, r.workOf(op)) })
		}
	})
	return nil
}

// workOf returns the work that applies to an operation. That of its request runs at most once.
func (r *Runner) workOf(op api.Operation) Work {
	r.mu.Lock()
	defer r.mu.Unlock()
	if work := r.pending[op.ID]; work != nil {
		return func(ctx context.Context, h *Handle) error {
			r.setPending(op.ID, nil)
			return work(ctx, h)
		}
	}
	if r.kind.Work != nil && op.Error == "" {
		return r.kind.Work
	}
	return func(context.Context, *Handle) error { return ErrInterrupted }
}

// Execute runs the work and the cleanup of an operation, and records its end. If ctx ends first, the operation remains
// to be executed.
func (r *Runner) Execute(ctx context.Context, id string, work Work) {
	working, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	h := &Handle{runner: r, id: id, interrupted: ctx.Done(), stopWork: cancel}
	defer r.register(h)()

	var op *api.Operation
	r.persist(ctx, func(tx *store.Tx) { op = find(r.Running(tx), id) })
	if op == nil || ctx.Err() != nil {
		return
	}
	if op.Canceled {
		h.signalCancellation()
	}
	failure := work(working, h)
	if errors.Is(failure, ErrInterrupted) {
		sleep.For(ctx, r.kind.Grace)
	}
	if r.kind.CleanUp == nil {
		r.persist(ctx, func(tx *store.Tx) { h.end(tx, firstFailure(find(r.Running(tx), id), failure)) })
		return
	}
	failure = r.beginCleanup(ctx, id, failure)
	if ctx.Err() != nil {
		return
	}
	failure = r.kind.CleanUp(ctx, h, failure)
	r.persist(ctx, func(tx *store.Tx) { h.end(tx, failure) })
}

// register lets a cancellation find a handle, until the result is called.
func (r *Runner) register(h *Handle) (unregister func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.executing[h.id] = h
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.executing, h.id)
	}
}

// beginCleanup records that the work has returned, and returns the failure that counts.
func (r *Runner) beginCleanup(ctx context.Context, id string, failure error) (first error) {
	r.persist(ctx, func(tx *store.Tx) {
		op := find(r.Running(tx), id)
		first = firstFailure(op, failure)
		if op == nil {
			return
		}
		op.Cancelable = false
		if first != nil {
			setStep(op, StepCleaningUp, false)
		}
		setFailure(op, first)
		r.kind.Records.Put(tx, *op)
	})
	return first
}

// firstFailure returns the recorded failure, such as a cancellation, in place of a later one that it has caused. A work
// that has succeeded nonetheless is complete. op may be nil.
func firstFailure(op *api.Operation, failure error) error {
	switch {
	case failure == nil || op == nil || op.Error == "":
		return failure
	case op.Canceled:
		return ErrCanceled
	}
	return op.Code.Wrap(errors.New(op.Error))
}

// persist repeats a transaction until it has committed or ctx has ended.
func (r *Runner) persist(ctx context.Context, change func(*store.Tx)) {
	for ctx.Err() == nil {
		_, err := r.store.Update(ctx, func(tx *store.Tx) error {
			change(tx)
			return nil
		})
		if err == nil {
			return
		}
		sleep.For(ctx, time.Second)
	}
}
