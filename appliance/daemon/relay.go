package daemon

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/control"
	"roost/appliance/linux"
)

const relayEvery = 2 * time.Second // a look at one small file

// relay reports what the control plane beside this daemon finds wrong on the host, also when it has ended.
func (d *daemon) relay(ctx context.Context) error {
	for d.controls && linux.Sleep(ctx, relayEvery) {
		if wrong, err := control.Wrong(d.root); err == nil {
			d.faults.Settle("control", wrong)
		}
	}
	return nil
}

// unitStates knows the states of systemd units; linux.Machine does.
type unitStates interface {
	UnitState(ctx context.Context, unit string) (string, error)
}

// checkControl raises an alarm if the control plane or witness beside this daemon is not in service. A worker can
// become a witness at any time, so this also relays the conditions of one.
func (d *daemon) checkControl(ctx context.Context, units unitStates, self *api.Assignment) {
	var conditions []api.Condition
	if !d.controls && d.votes.Load() {
		conditions, _ = control.Wrong(d.root) // UnitConditions reports the error
	}
	if d.controls || d.votes.Load() {
		conditions = append(conditions, control.UnitConditions(ctx, units, d.root, self)...)
	}
	d.faults.Settle("control-unit", conditions)
}
