package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"roost/appliance/component"
)

// Services stop in reverse start order. At shutdown nova-compute stops first, because it would otherwise record that
// the owners stopped their VMs. The VMs stop next, while network and storage still work; then the control plane; and
// its databases last.

// shutdownStep returns a step that succeeds unless the host is shutting down. libvirt inhibits a shutdown while VMs
// run, and nothing else would stop them before that delay ends. This step therefore shuts them down at once, while the
// kubelet terminates pods.
func (r *reconciler) shutdownStep() component.Step {
	check := func(ctx context.Context) error {
		down, err := r.Machine.ShuttingDown(ctx)
		if err == nil && down {
			err = errors.New("the host is shutting down, and its virtual machines with it")
		}
		return err
	}
	return component.Step{Name: "host", Check: check, Apply: func(ctx context.Context) error {
		if err := r.agent.stopVMs(ctx); err != nil {
			return err
		}
		return check(ctx)
	}}
}

// vmUnits returns the units that run VMs, in stop order.
func vmUnits() []string { return []string{unitCompute, unitGuests, unitLibvirt} }

func (a *Agent) stopVMs(ctx context.Context) error {
	for _, name := range vmUnits() {
		if name == unitLibvirt {
			if err := a.destroyGuests(ctx); err != nil {
				return err
			}
		}
		if err := a.Machine.StopUnit(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// destroyGuests powers off the VMs that their unit has left running. They would outlive libvirt.
func (a *Agent) destroyGuests(ctx context.Context) error {
	running, err := a.guests()
	if len(running) > 0 {
		err = a.Machine.RunUnit(ctx, unitLibvirt)
	}
	return errors.Join(err, a.powerOff(ctx, running))
}

// lockStep returns the step that keeps VMs stopped on a locked host. Nova schedules none to a host whose nova-compute
// is down, and resumes those that were running when it returns.
func (a *Agent) lockStep() component.Step {
	stopped := func(ctx context.Context) error {
		for _, name := range vmUnits() {
			state, err := a.Machine.UnitState(ctx, name)
			if err != nil {
				return err
			}
			if state != "inactive" && state != "failed" {
				return fmt.Errorf("the host is locked, and %s is %s", name, state)
			}
		}
		if a.hasGuests() {
			return errors.New("the host is locked, and VMs are running")
		}
		return nil
	}
	return component.Step{
		Name: "lock", Check: stopped, Apply: a.stopVMs, Limit: 3 * time.Minute, Serves: component.Always,
	}
}
