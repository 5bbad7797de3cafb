package hypervisor

import (
	"context"
	"time"

	"roost/appliance/component"
)

// requestsStep returns the step that waits, once after each start of nova-compute, until that takes requests.
func (h *Agent) requestsStep(b *reconciler) component.Step {
	return component.Step{Name: "requests", Limit: 3 * time.Minute, Check: func(ctx context.Context) error {
		started, err := b.Machine.UnitStarted(ctx, unitCompute)
		if err != nil {
			return err
		}
		h.mu.Lock()
		known := !started.IsZero() && started.Equal(h.serving)
		h.mu.Unlock()
		if !known {
			if err := b.TakeRequests(ctx, b.NodeName); err != nil {
				return err
			}
		}
		if b.Cloud == nil && !h.cordoned() { // its compute service is never disabled
			h.setResumed()
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.serving = started
		return nil
	}}
}
