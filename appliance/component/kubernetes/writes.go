package kubernetes

import (
	"context"
	"fmt"

	"roost/appliance/component"
)

// An admission webhook or a full store can refuse any write, and a webhook's pod runs only once the node does. So no
// write delays the steps that follow it. One step, after those that pods need, retries and reports the failed ones.

// failedWrite is a task that changes objects of the cluster, and has failed in this pass through the steps.
type failedWrite struct {
	name string
	run  func(context.Context) error
}

// attempt runs a task, and leaves it to [reconciler.retryWrites] if it fails.
func (r *reconciler) attempt(ctx context.Context, name string, run func(context.Context) error) {
	if run(ctx) != nil {
		r.failed = append(r.failed, failedWrite{name, run})
	}
}

// write returns the step that attempts a task.
func (r *reconciler) write(name string, run func(context.Context) error) component.Step {
	return component.Step{Name: name, Serves: component.Always, Check: func(ctx context.Context) error {
		r.attempt(ctx, name, run)
		return ctx.Err()
	}}
}

// retryWrites runs the failed tasks again, and returns the first error.
func (r *reconciler) retryWrites(ctx context.Context) (first error) {
	var left []failedWrite
	for _, w := range r.failed {
		if err := w.run(ctx); err != nil {
			left = append(left, w)
			if first == nil {
				first = fmt.Errorf("%s: %w", w.name, err)
			}
		}
	}
	r.failed = left
	return first
}
