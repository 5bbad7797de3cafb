package operation

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

var (
	// ErrCanceled is the failure of an operation that was canceled.
	ErrCanceled = api.CodeCanceled.Errorf(api.VMCanceled)
	// ErrInterrupted is the failure of an operation whose work was lost with its controller.
	ErrInterrupted = api.CodeInterrupted.Errorf("the controller restarted or failed over meanwhile")
)

// Work runs the steps of an operation, and returns its failure. ctx ends if the operation is canceled, and if the
// controller stops being active.
type Work func(ctx context.Context, op *Handle) error

// Kind describes the operations of a [Runner]. Only Name is required.
type Kind struct {
	Name    string  // value of [api.Operation.Kind]
	Records Records // nil: the table that new kinds share
	Keep    int     // number of ended operations to keep; 0: 50

	// Work runs each operation whose request has no work, also again after a failover.
	Work Work
	// CleanUp runs after the work, with its failure or nil, and returns the final failure. It runs again after a
	// failover, and cannot be canceled.
	CleanUp func(ctx context.Context, op *Handle, failure error) error
	// Grace is the time after a failover for which the last request of the lost work may still take effect. The cleanup
	// waits for it.
	Grace time.Duration

	CancelAction  string // action of a cancellation in the audit log; empty: cancel operation
	FailureAction string // action of a failure in the audit log; empty: the action of the operation
	AuditSubject  string // subject of all entries in the audit log; empty: the subject of the operation
}

// Request describes a new operation. Action and Subject are required.
type Request struct {
	ID      string // empty: one from [NewID]
	Action  string // as in the audit log, such as: resize VM
	Subject string // affected object, such as vm/web
	Detail  string // detail for the audit log
	Routine bool   // a schedule begins it many times a day, so only its failure is audited

	Step       string // activity until the work announces its first step
	Cancelable bool   // the operation can be canceled until then

	// Prepare runs first, in the same transaction. It can refuse the operation, and store what is specific to it.
	Prepare func(tx *store.Tx, id string) error
}
