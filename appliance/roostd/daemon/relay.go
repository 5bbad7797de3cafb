package daemon

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/control"
	"roost/images/sleep"
)

const relayInterval = 2 * time.Second // each poll reads one small file

// relay forwards the conditions that the local control plane has reported, even after it has exited.
func (d *daemon) relay(ctx context.Context) error {
	for d.isController && sleep.Aligned(ctx, relayInterval) {
		if conditions, err := control.Conditions(d.root); err == nil {
			d.faults.Reconcile("control", conditions)
		}
	}
	return nil
}

// unitStates reads the states of systemd units. linux.Machine implements it.
type unitStates interface {
	UnitState(ctx context.Context, unit string) (string, error)
}

// checkControl raises an alarm if the local control plane or witness is not in service. A worker can become a witness
// at any time, so this also relays a witness's conditions.
func (d *daemon) checkControl(ctx context.Context, units unitStates, self *api.Assignment) {
	var conditions []api.Condition
	if !d.isController && d.isWitness.Load() {
		conditions, _ = control.Conditions(d.root) // UnitConditions reports the error
	}
	if d.isController || d.isWitness.Load() {
		conditions = append(conditions, control.UnitConditions(ctx, units, d.root, self)...)
	}
	d.faults.Reconcile("control-unit", conditions)
}
