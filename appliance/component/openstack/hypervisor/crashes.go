package hypervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/linux/guarded"
	"roost/appliance/spec"
)

const (
	maxRestarts   = 3 // restarts of a VM within restartWindow
	restartWindow = time.Hour
	restartPause  = 10 * time.Second // pause between two of them
	rebootTimeout = time.Minute      // time after which a reboot that has not begun is requested again
	novaTimeout   = 5 * time.Second  // time after which a VM starts without nova
)

// restartCrashed keeps the roster current, and restarts the VMs whose QEMU has ended without a shutdown.
func (a *Agent) restartCrashed(ctx context.Context, c *spec.Config) error {
	running, err := a.guests()
	if err != nil {
		return err
	}
	saved := a.enroll(running)
	vms := a.roster()
	for _, g := range running {
		delete(vms, g.id)
	}
	if len(vms) == 0 || !a.isActive(ctx, unitGuests) || !a.isActive(ctx, unitCompute) && !a.hasResumed(ctx) {
		return saved
	}
	defined, err := a.virsh(ctx, "", "list", "--all", "--uuid")
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(vms)) {
		var failure error
		if strings.Contains(defined, id) {
			failure = a.handleStop(ctx, c, id, vms[id])
		} else {
			failure = a.discharge(id)
		}
		if err == nil || err == errUnsettled && failure != nil {
			err = failure
		}
	}
	return cmp.Or(saved, err)
}

func (a *Agent) isActive(ctx context.Context, unit string) bool {
	state, err := a.Machine.UnitState(ctx, unit)
	return err == nil && state == "active"
}

func (a *Agent) discharge(id string) error {
	return a.editRoster(func(r roster) { delete(r, id) })
}

// handleStop takes the next step for a VM of the roster that does not run.
func (a *Agent) handleStop(ctx context.Context, c *spec.Config, id string, vm resident) error {
	if vm.GivenUp {
		return nil
	}
	if !vm.Crashed {
		switch state, err := a.virsh(ctx, "", "domstate", "--reason", id); {
		case err != nil:
			return err
		case state == "shut off (crashed)" || state == "shut off (daemon)":
		case strings.HasPrefix(state, "shut off") && a.isActive(ctx, unitCompute): // a host stops that unit first
			return a.discharge(id)
		default:
			return nil
		}
		if err := a.editRoster(func(r roster) { r.edit(id, func(vm *resident) { vm.Crashed = true }) }); err != nil {
			return err
		}
		_ = a.event(ctx, api.Minor, "Virtual machine crashed", "virtual machine "+vm.Name+" has crashed")
	}
	return a.restartVM(ctx, c, id, vm)
}

// restartVM restarts a crashed VM. It prefers nova, which would otherwise record the VM as stopped meanwhile.
func (a *Agent) restartVM(ctx context.Context, c *spec.Config, id string, vm resident) error {
	recent := a.recentRestarts(id)
	since := restartWindow
	if len(recent) > 0 {
		since = a.Now().Sub(recent[len(recent)-1])
	}
	if since < restartPause || (guarded.Registry{Root: a.Root}).Frozen() {
		return errUnsettled
	}
	r, err := a.newReconciler(c)
	if err != nil {
		return err
	}
	client, s, err := a.askNova(ctx, c, id)
	// nova-compute changes this task at once. The queue drops the request if it has just started.
	lost := s.Task == "rebooting_hard" && since >= rebootTimeout
	switch responds := err == nil; {
	case r.restoring() || s.Task != "" && !lost || a.runs(id):
		return errUnsettled
	case isNotFound(err) || responds && s.Host != a.Node:
		return a.discharge(id)
	case len(recent) >= maxRestarts:
		return a.giveUp(ctx, id, vm, fmt.Sprintf("it was restarted %d times within an hour", maxRestarts))
	case responds && s.State != "active" && s.State != "stopped":
		return a.giveUp(ctx, id, vm, "its state in Nova is "+s.State)
	case responds && a.isActive(ctx, unitCompute):
		if err = client.Act(ctx, s, "reboot", nova.Object{"type": "HARD"}); err != nil {
			return err
		}
	case responds && s.State == "active" || !responds && vm.Active:
		d, failure := a.definition(ctx, id)
		if failure == nil && a.isShared(d) {
			_, failure = a.reportVMs(ctx) // waiting for the site is no attempt
		}
		if failure != nil {
			return failure
		}
		err = r.startDomain(ctx, d)
	default:
		return errUnsettled
	}
	a.vms.restarts[id] = append(recent, a.Now())
	text := fmt.Sprintf("restart %d of %d of virtual machine %s", len(recent)+1, maxRestarts, vm.Name)
	if err != nil {
		text += " has failed: " + err.Error()
	}
	_ = a.event(ctx, api.Warning, "Virtual machine restarts", text)
	return errUnsettled
}

// recentRestarts returns the times of a VM's restarts that count toward the limit.
func (a *Agent) recentRestarts(id string) []time.Time {
	recent := map[string][]time.Time{}
	for vm, times := range a.vms.restarts {
		for _, t := range times {
			if a.Now().Sub(t) < restartWindow {
				recent[vm] = append(recent[vm], t)
			}
		}
	}
	a.vms.restarts = recent
	return recent[id]
}

func (a *Agent) giveUp(ctx context.Context, id string, vm resident, why string) error {
	if err := a.editRoster(func(r roster) { r.edit(id, func(vm *resident) { vm.GivenUp = true }) }); err != nil {
		return err
	}
	_ = a.event(ctx, api.Major, "Virtual machine stays off", "virtual machine "+vm.Name+" is not restarted: "+why)
	return nil
}

// askNova returns nova's record of a VM, unless that takes long.
func (a *Agent) askNova(ctx context.Context, c *spec.Config, id string) (*nova.Client, nova.Server, error) {
	ctx, cancel := context.WithTimeout(ctx, novaTimeout)
	defer cancel()
	_, client, err := a.logIn(ctx, c)
	if err != nil {
		return nil, nova.Server{}, err
	}
	s, err := client.Server(ctx, id)
	return client, s, err
}

func isNotFound(err error) bool {
	var refused nova.Refusal
	return errors.As(err, &refused) && refused.Status == http.StatusNotFound
}
