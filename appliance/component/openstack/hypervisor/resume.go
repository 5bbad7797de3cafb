package hypervisor

import (
	"context"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
)

// After a boot or a lock, a hypervisor starts the VMs of its roster from the definitions that libvirt has kept. That
// needs their disks and, on several hosts, the site, but nothing of OpenStack's control plane. Any VM that is in doubt
// is left to nova-compute, which starts later and finds the others running.

// resumeStep returns the step that starts these VMs, once after each start of libvirt's units.
func (h *Agent) resumeStep(b *reconciler, p *layout, c *spec.Config, running bool) component.Step {
	converts := p.sharedDisks && !b.agent.isConverted() // the definitions name the local files
	return component.Step{Name: "VMs", Limit: 10 * time.Minute, Check: func(ctx context.Context) error {
		if h.hasResumed(ctx) {
			return nil
		}
		started, err := h.Machine.UnitStarted(ctx, unitGuests)
		if err == nil && !running && !converts && !b.restoring() && (h.Locked == nil || !h.Locked()) {
			err = h.resume(ctx, b, c)
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		if err == nil {
			h.vms.resumed = started
		}
		return err
	}}
}

func (h *Agent) hasResumed(ctx context.Context) bool {
	started, err := h.Machine.UnitStarted(ctx, unitGuests)
	h.mu.Lock()
	defer h.mu.Unlock()
	return err == nil && !started.IsZero() && started.Equal(h.vms.resumed)
}

// resume starts the VMs one after another. It returns an error while the site or Ceph does not respond.
func (h *Agent) resume(ctx context.Context, b *reconciler, c *spec.Config) error {
	if b.hasUplinks(ctx) != nil { // also without VMs, because this host may be the gateway of others
		_ = b.ensureUplinks(ctx) // a later step reports the error
	}
	if len(h.roster().resumable()) == 0 {
		return nil
	}
	servers, verified := h.listServers(ctx, c)
	if err := h.editRoster(func(r roster) {
		for _, s := range servers {
			r.follow(s)
		}
	}); err != nil {
		return nil // a full disk must not keep nova-compute from starting
	}
	vms := h.roster()
	for _, id := range vms.resumable() {
		idle := func(s nova.Server) bool { return s.ID == id && s.Task == "" }
		if h.runs(id) || verified && !slices.ContainsFunc(servers, idle) {
			continue
		}
		d, err := h.definition(ctx, id)
		if err != nil || d.needsNova() || d.Console.Address != consoleAddress(&b.Plan) {
			continue
		}
		switch own, err := h.mayResume(ctx, b, d); {
		case err != nil:
			return err
		case !own:
			continue
		}
		err = h.editRoster(func(r roster) { r.edit(id, func(vm *resident) { vm.Unverified = !verified }) })
		if err == nil {
			err = b.startDomain(ctx, d)
		}
		if err != nil && ctx.Err() == nil {
			_ = h.event(ctx, api.Warning, "Virtual machine waits for Nova",
				"cannot start virtual machine "+vms[id].Name+" without Nova: "+err.Error())
		}
	}
	return ctx.Err()
}

// mayResume reports whether a VM is this host's own. It returns an error until its disks are available.
func (h *Agent) mayResume(ctx context.Context, b *reconciler, d *definition) (bool, error) {
	if down, _ := h.Machine.ShuttingDown(ctx); down || h.drained() {
		return false, nil
	}
	if len(d.images()) > 0 && b.Ceph != nil {
		if err := b.PoolStep("cinder").Check(ctx); err != nil {
			return false, err
		}
	}
	if b.Cloud == nil {
		return true, nil
	}
	own, err := h.reportVMs(ctx)
	return slices.Contains(own, d.ID), err
}

// listServers returns the VMs that nova has on this host, and false unless it responds soon.
func (h *Agent) listServers(ctx context.Context, c *spec.Config) ([]nova.Server, bool) {
	ctx, cancel := context.WithTimeout(ctx, novaTimeout)
	defer cancel()
	_, client, err := h.logIn(ctx, c)
	if err != nil {
		return nil, false
	}
	servers, err := client.Servers(ctx, h.Node)
	return servers, err == nil
}

// consoleAddress returns the address at which QEMU serves the screens of VMs. Nova must rewrite a definition that has
// another.
func consoleAddress(p *deployment.Plan) string {
	if p.Cloud != nil {
		return p.Address
	}
	return "127.0.0.1"
}
