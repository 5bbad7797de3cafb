package vm

import (
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/operation"
)

const (
	operationTimeout = 20 * time.Minute
	copyTimeout      = 6 * time.Hour // timeout of an operation that may copy a disk or memory
)

// job is the work of an operation.
type job struct {
	*client
	detail string // detail for the audit log
	steps  []step

	timeout time.Duration       // 0: that of its action
	release func(failure error) // the function is called after its last step, and before the cleanup; may be nil
}

type step struct {
	name       string
	cancelable bool
	run        func(context.Context) error
}

func newJob(c *client) *job {
	c.operation = operation.NewID()
	return &job{client: c}
}

// timeoutOf returns the time that the steps of an action may take.
func timeoutOf(action string) time.Duration {
	if slices.Contains([]string{ActionCreate, ActionResize, ActionMigrate, ActionSnapshot, ActionRevert}, action) {
		return copyTimeout
	}
	return operationTimeout
}

// add adds a step that cannot be canceled.
func (j *job) add(name string, run func(context.Context) error) {
	j.steps = append(j.steps, step{name: name, run: run})
}

// addCancelable adds a step that can be canceled, because the cleanup undoes it together with the earlier ones.
func (j *job) addCancelable(name string, run func(context.Context) error) {
	j.steps = append(j.steps, step{name: name, cancelable: true, run: run})
}

// work runs the steps. A cancellation takes effect only between requests, because the cleanup would miss the result of
// one that is still in progress.
func (j *job) work(ctx context.Context, op *operation.Handle) (err error) {
	if j.release != nil {
		defer func() { j.release(err) }()
	}
	j.canceled = func(context.Context) error { return op.Err() }
	ctx, stop := op.Shield(ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, j.timeout)
	defer cancel()
	for _, s := range j.steps {
		announce := op.Step
		if s.cancelable {
			announce = op.CancelableStep
		}
		if err := announce(ctx, s.name); err != nil {
			return err
		}
		switch err := s.run(ctx); {
		case err == nil:
		case ctx.Err() == context.DeadlineExceeded:
			return fmt.Errorf("OpenStack is still %s after %.0f minutes", s.name, j.timeout.Minutes())
		case ctx.Err() != nil:
			return operation.ErrInterrupted
		default:
			return err
		}
	}
	return nil
}
