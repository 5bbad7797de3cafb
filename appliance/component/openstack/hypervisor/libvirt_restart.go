package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/nova"
)

// libvirtd reads its certificates and peers only when it starts. VMs outlive its restart, but their starts and
// migrations do not, and nova does not repeat an operation whose connection broke.

// libvirtWait limits the delay of a restart, during which libvirtd still accepts a forgotten host.
const libvirtWait = 15 * time.Minute

// libvirtStep returns the step that starts libvirtd, and restarts it once no VM is busy. It succeeds during that wait,
// because the later steps must keep running.
func (a *Agent) libvirtStep(r *reconciler) component.Step {
	step := r.Start(unitLibvirt)
	runs := step.Check
	start := step.Apply
	step.Apply = func(ctx context.Context) error {
		defer r.Throttle.Reset() // nova disables the compute service, and the step "scheduling" enables it
		a.libvirtStarted.Store(true)
		return start(ctx)
	}
	step.Check = func(ctx context.Context) error {
		err := runs(ctx)
		if err == nil {
			a.libvirtDeadline.Store(nil)
		}
		if errors.Is(err, component.ErrOutdated) && a.delaysLibvirt(ctx, r) {
			return nil
		}
		return err
	}
	return step
}

// delaysLibvirt reports whether a restart of libvirtd must wait. It logs the beginning of a wait.
func (a *Agent) delaysLibvirt(ctx context.Context, r *reconciler) bool {
	deadline := a.libvirtDeadline.Load()
	if deadline != nil && a.Now().After(*deadline) || !a.hasBusyGuests() && !a.hasNovaTasks(ctx, r) {
		return false
	}
	if deadline == nil {
		a.libvirtDeadline.Store(new(a.Now().Add(libvirtWait)))
		ctx, cancel := context.WithTimeout(ctx, claimTimeout)
		defer cancel()
		_ = a.event(ctx, api.Warning, "Restart of libvirt delayed", fmt.Sprintf("libvirt keeps its former settings "+
			"and hypervisors while VMs start, migrate or change, for up to %.0f minutes", libvirtWait.Minutes()))
	}
	return true
}

// hasBusyGuests reports whether libvirt is known to be starting or migrating a VM.
func (a *Agent) hasBusyGuests() bool {
	held, heldErr := a.held()
	running, err := a.guests()
	if heldErr != nil || err != nil {
		return false
	}
	return slices.ContainsFunc(held, func(id string) bool {
		i := slices.IndexFunc(running, func(g guest) bool { return g.id == id })
		return i < 0 || slices.Contains([]string{jobStart, jobIncoming, jobOutgoing}, running[i].job)
	})
}

// hasNovaTasks reports whether nova is known to be changing a VM of this host. libvirt shows only a part of a start:
// nova defines the domain before it, and afterwards resumes the VM when its ports are up.
func (a *Agent) hasNovaTasks(ctx context.Context, r *reconciler) bool {
	if !a.isActive(ctx, unitCompute) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, novaTimeout)
	defer cancel()
	c, err := r.Connect(ctx)
	if err != nil {
		return false
	}
	servers, _ := c.Servers(ctx, r.NodeName) // without its API, nova gets no new tasks
	return slices.ContainsFunc(servers, func(s nova.Server) bool { return s.Task != "" && s.Task != "image_uploading" })
}

// reconnectStep returns the step that makes nova-compute connect to a restarted libvirtd. It misses the events of VMs
// until its next call of libvirt, so the step requests the diagnostics of one VM. If that fails, a periodic task makes
// such a call within a minute.
func (a *Agent) reconnectStep(r *reconciler) component.Step {
	return component.Step{Name: "events of VMs", Check: func(ctx context.Context) error {
		if !a.libvirtStarted.Swap(false) || !a.isActive(ctx, unitCompute) {
			return nil
		}
		running, _ := a.guests()
		i := slices.IndexFunc(running, func(g guest) bool { return !g.paused }) // nova refuses the others
		if i < 0 {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, novaTimeout)
		defer cancel()
		if c, err := r.Connect(ctx); err == nil {
			_ = c.Do(ctx, http.MethodGet, "servers/"+running[i].id+"/diagnostics", nil, nil)
		}
		return nil
	}}
}
