package openstack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Services stop in reverse start order. At shutdown nova-compute stops first, because it would otherwise record that
// the owners stopped their VMs. The VMs stop next, while network and storage still work; then the control plane; and
// its databases last.

// orderAfter makes a service start after others, and so stop before them.
func orderAfter(u service, others ...string) service {
	u.conditions = append(slices.Clone(u.conditions), "After="+strings.Join(others, " "))
	return u
}

// vmDependencies lists the control plane services that stop after the last VM. The image orders Ceph's services.
func vmDependencies() []string {
	return []string{unitDatabase, unitQueue, unitNorth, unitSouth, unitNorthd}
}

// Stop reports the effects of a restart of the controller. A schema migration is a reason to wait: MariaDB cannot roll
// it back, so an interrupted one may need manual repair.
func (h *Controller) Stop(ctx context.Context, _ *spec.Config) (api.RestartImpact, error) {
	out := api.RestartImpact{Stops: []string{"OpenStack's APIs and dashboard"}}
	if h.currentPlacement().Cloud.FailsOver() {
		out.Stops = nil // its service group reports that
	}
	for _, x := range allProjects() {
		for _, s := range x.schemas {
			unit := syncOf(s)
			if _, err := os.Stat(filepath.Join("/", h.Root, unitDir, unit)); err != nil {
				continue
			}
			state, err := h.Machine.UnitState(ctx, unit)
			if err != nil {
				return api.RestartImpact{}, err
			}
			if state == "activating" {
				out.Wait = append(out.Wait, "database "+s.name+" is being migrated to a new release")
			}
		}
	}
	return out, nil
}

// shutdownStep returns a step that succeeds unless the host is shutting down. libvirt inhibits a shutdown while VMs
// run, and nothing else would stop them before that delay ends. This step therefore shuts them down at once, while the
// kubelet terminates pods.
func (b *computeReconciler) shutdownStep() component.Step {
	check := func(ctx context.Context) error {
		down, err := b.Machine.ShuttingDown(ctx)
		if err == nil && down {
			err = errors.New("the host is shutting down, and its virtual machines with it")
		}
		return err
	}
	return component.Step{Name: "host", Check: check, Apply: func(ctx context.Context) error {
		if err := b.agent.stopVMs(ctx); err != nil {
			return err
		}
		return check(ctx)
	}}
}

// vmUnits returns the units that run VMs, in stop order.
func vmUnits() []string { return []string{unitCompute, unitGuests, unitLibvirt} }

func (h *Compute) stopVMs(ctx context.Context) error {
	for _, name := range vmUnits() {
		if name == unitLibvirt {
			if err := h.destroyGuests(ctx); err != nil {
				return err
			}
		}
		if err := h.Machine.StopUnit(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// destroyGuests powers off the VMs that their unit has left running. They would outlive libvirt.
func (h *Compute) destroyGuests(ctx context.Context) error {
	running, err := h.guests()
	if len(running) > 0 {
		err = h.Machine.RunUnit(ctx, unitLibvirt)
	}
	return errors.Join(err, h.powerOff(ctx, running))
}

// lockStep returns the step that keeps VMs stopped on a locked host. Nova schedules none to a host whose nova-compute
// is down, and resumes those that were running when it returns.
func (h *Compute) lockStep() component.Step {
	stopped := func(ctx context.Context) error {
		for _, name := range vmUnits() {
			state, err := h.Machine.UnitState(ctx, name)
			if err != nil {
				return err
			}
			if state != "inactive" && state != "failed" {
				return fmt.Errorf("the host is locked, and %s is %s", name, state)
			}
		}
		if h.hasGuests() {
			return errors.New("the host is locked, and VMs are running")
		}
		return nil
	}
	return component.Step{
		Name: "lock", Check: stopped, Apply: h.stopVMs, Limit: 3 * time.Minute, Serves: component.Always,
	}
}
