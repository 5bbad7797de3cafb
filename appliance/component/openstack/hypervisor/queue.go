package hypervisor

import (
	"context"
	"time"

	"roost/appliance/component"
)

// requestsStep returns the step that waits, once after each start of nova-compute, until that takes requests.
func (a *Agent) requestsStep(r *reconciler) component.Step {
	return component.Step{Name: "requests", Limit: 3 * time.Minute, Check: func(ctx context.Context) error {
		started, err := r.Machine.UnitStarted(ctx, unitCompute)
		if err != nil {
			return err
		}
		a.mu.Lock()
		known := !started.IsZero() && started.Equal(a.serving)
		a.mu.Unlock()
		if !known {
			if err := r.TakeRequests(ctx, r.NodeName); err != nil {
				return err
			}
		}
		if r.Cloud == nil && !a.cordoned() { // its compute service is never disabled
			a.setResumed()
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		a.serving = started
		return nil
	}}
}
