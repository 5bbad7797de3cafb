package operation

import (
	"context"
	"errors"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/store"
)

var errEnded = errors.New("the operation has ended")

// Handle is the access of a work or a cleanup to its operation.
type Handle struct {
	runner      *Runner
	id          string
	interrupted <-chan struct{} // closed when this controller must leave the operation
	stopWork    context.CancelCauseFunc
	canceled    atomic.Bool
	atEnd       func(*store.Tx)
}

// ID returns the ID of the operation.
func (h *Handle) ID() string { return h.id }

// Step announces a step that cannot be canceled. After an error, the work must return without running the step: the
// operation was canceled, or another controller is active.
func (h *Handle) Step(ctx context.Context, name string) error { return h.step(ctx, name, false) }

// CancelableStep is [Handle.Step] for a step that may be abandoned at any point, because that leaves nothing behind or
// the cleanup removes it.
func (h *Handle) CancelableStep(ctx context.Context, name string) error {
	return h.step(ctx, name, true)
}

func (h *Handle) step(ctx context.Context, name string, cancelable bool) error {
	return h.update(ctx, func(op *api.Operation) { setStep(op, name, cancelable) })
}

// Progress records the progress of the current step in percent. Each new value is a write to the store.
func (h *Handle) Progress(ctx context.Context, percent int) error {
	return h.update(ctx, func(op *api.Operation) { op.Progress = min(max(percent, 0), 100) })
}

// update changes the record. The transaction orders the change and a cancellation.
func (h *Handle) update(ctx context.Context, change func(*api.Operation)) error {
	_, err := h.runner.store.Update(ctx, func(tx *store.Tx) error {
		op := find(h.runner.Running(tx), h.id)
		switch {
		case op == nil:
			return errEnded
		case op.Canceled:
			return ErrCanceled
		}
		before := *op
		change(op)
		if *op != before {
			h.runner.kind.Records.Put(tx, *op)
		}
		return nil
	})
	if err != nil && h.canceled.Load() {
		return ErrCanceled
	}
	return err
}

// Err returns [ErrCanceled] once the operation is canceled, and nil until then.
func (h *Handle) Err() error {
	if h.canceled.Load() {
		return ErrCanceled
	}
	return nil
}

func (h *Handle) signalCancellation() {
	h.canceled.Store(true)
	h.stopWork(ErrCanceled)
}

// Cancel is [Runner.Cancel] for this operation.
func (h *Handle) Cancel(ctx context.Context, by store.Actor) (*api.Operation, error) {
	return h.runner.Cancel(ctx, by, h.id)
}

// Shield derives a context from that of the work, which a cancellation does not end, whereas a failover does. It is
// for requests whose results the cleanup must not miss. The work then calls [Handle.Err] between them.
func (h *Handle) Shield(ctx context.Context) (context.Context, context.CancelFunc) {
	shielded, stop := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		select {
		case <-h.interrupted:
			stop()
		case <-shielded.Done():
		}
	}()
	return shielded, stop
}

// AtEnd has a function store a result in the transaction that ends the operation. It replaces an earlier one.
func (h *Handle) AtEnd(write func(*store.Tx)) { h.atEnd = write }

func (h *Handle) end(tx *store.Tx, failure error) {
	if h.atEnd != nil {
		h.atEnd(tx)
	}
	h.runner.End(tx, h.id, failure)
}
