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
func (b *reconciler) attempt(ctx context.Context, name string, run func(context.Context) error) {
	if run(ctx) != nil {
		b.failed = append(b.failed, failedWrite{name, run})
	}
}

// write returns the step that attempts a task.
func (b *reconciler) write(name string, run func(context.Context) error) component.Step {
	return component.Step{Name: name, Serves: component.Always, Check: func(ctx context.Context) error {
		b.attempt(ctx, name, run)
		return ctx.Err()
	}}
}

// retryWrites runs the failed tasks again, and returns the first error.
func (b *reconciler) retryWrites(ctx context.Context) (first error) {
	var left []failedWrite
	for _, w := range b.failed {
		if err := w.run(ctx); err != nil {
			if left = append(left, w); first == nil {
				first = fmt.Errorf("%s: %w", w.name, err)
			}
		}
	}
	b.failed = left
	return first
}
