package openstack

import (
	"context"
	"encoding/xml"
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
// kubelet terminates pods. If a VM does not stop in time, libvirt stops, and systemd kills the VM.
func (b *computeReconciler) shutdownStep() component.Step {
	check := func(ctx context.Context) error {
		down, err := b.Machine.ShuttingDown(ctx)
		if err == nil && down {
			err = errors.New("the host is shutting down, and its virtual machines with it")
		}
		return err
	}
	return component.Step{Name: "host", Check: check, Apply: func(ctx context.Context) error {
		if err := b.stopVMs(ctx); err != nil {
			return err
		}
		return check(ctx)
	}}
}

// vmUnits returns the units that run VMs, in stop order.
func vmUnits() []string { return []string{unitCompute, unitGuests, unitLibvirt} }

func (h *Host) stopVMs(ctx context.Context) error {
	for _, name := range vmUnits() {
		if err := h.Machine.StopUnit(ctx, name); err != nil {
			return err
		}
	}
	return nil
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
		return nil
	}
	return component.Step{
		Name: "lock", Check: stopped, Apply: h.stopVMs, Limit: 3 * time.Minute, Serves: component.Always,
	}
}

// Drain returns the virtual machines that have not been shut down yet; the steps of a locked host do that.
func (h *Compute) Drain(context.Context, *spec.Config, bool) (left []string, err error) {
	running, err := guests(filepath.Join("/", h.Root, guestsDir))
	for _, name := range running {
		left = append(left, "virtual machine "+name+" is shutting down")
	}
	return left, err
}

// Uncordon does nothing: the steps of an unlocked host start everything.
func (h *Compute) Uncordon(context.Context, *spec.Config) error { return nil }

// Stop reports which virtual machines a restart of this host stops.
func (h *Compute) Stop(context.Context, *spec.Config) (api.RestartImpact, error) {
	running, err := guests(filepath.Join("/", h.Root, guestsDir))
	if err != nil || len(running) == 0 {
		return api.RestartImpact{}, err
	}
	const limit = 10
	text := strings.Join(running[:min(limit, len(running))], ", ")
	if len(running) > limit {
		text = fmt.Sprintf("%s and %d more", text, len(running)-limit)
	}
	return api.RestartImpact{
		Stops: []string{
			"virtual machines, which get a minute to shut down and start again with the host: " + text,
		},
		Stays:     []string{"disks of virtual machines"},
		Workloads: []string{"virtual machines " + text},
	}, nil
}

// guestsDir holds libvirt's state of each running VM.
const guestsDir = "run/libvirt/qemu"

// guests lists the running VMs by their display names.
func guests(dir string) ([]string, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.xml"))
	if err != nil {
		return nil, err
	}
	names := []string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if os.IsNotExist(err) {
			continue // it has just stopped
		}
		if err != nil {
			return nil, fmt.Errorf("cannot list running virtual machines: %w", err)
		}
		if name := guestName(text); name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// guestName returns nova's name of a domain, otherwise libvirt's; empty without either.
func guestName(text []byte) string {
	var status struct {
		Domain struct {
			Name string `xml:"name"`
			Nova string `xml:"metadata>instance>name"`
		} `xml:"domain"`
	}
	if xml.Unmarshal(text, &status) != nil {
		return ""
	}
	if status.Domain.Nova != "" {
		return status.Domain.Nova
	}
	return status.Domain.Name
}
