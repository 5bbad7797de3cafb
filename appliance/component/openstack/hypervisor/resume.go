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
func (a *Agent) resumeStep(r *reconciler, p *layout, c *spec.Config, running bool) component.Step {
	converts := p.sharedDisks && !r.agent.isConverted() // the definitions name the local files
	return component.Step{Name: "VMs", Limit: 10 * time.Minute, Check: func(ctx context.Context) error {
		if a.hasResumed(ctx) {
			return nil
		}
		started, err := a.Machine.UnitStarted(ctx, unitGuests)
		if err == nil && !running && !converts && !r.restoring() && (a.Locked == nil || !a.Locked()) {
			err = a.resume(ctx, r, c)
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		if err == nil {
			a.vms.resumed = started
		}
		return err
	}}
}

func (a *Agent) hasResumed(ctx context.Context) bool {
	started, err := a.Machine.UnitStarted(ctx, unitGuests)
	a.mu.Lock()
	defer a.mu.Unlock()
	return err == nil && !started.IsZero() && started.Equal(a.vms.resumed)
}

// resume starts the VMs one after another. It returns an error while the site or Ceph does not respond.
func (a *Agent) resume(ctx context.Context, r *reconciler, c *spec.Config) error {
	if r.hasUplinks(ctx) != nil { // also without VMs, because this host may be the gateway of others
		_ = r.ensureUplinks(ctx) // a later step reports the error
	}
	if len(a.roster().resumable()) == 0 {
		return nil
	}
	servers, verified := a.listServers(ctx, c)
	if err := a.editRoster(func(vms roster) {
		for _, s := range servers {
			vms.follow(s)
		}
	}); err != nil {
		return nil // a full disk must not keep nova-compute from starting
	}
	vms := a.roster()
	for _, id := range vms.resumable() {
		idle := func(s nova.Server) bool { return s.ID == id && s.Task == "" }
		if a.runs(id) || verified && !slices.ContainsFunc(servers, idle) {
			continue
		}
		d, err := a.definition(ctx, id)
		if err != nil || d.needsNova() || d.Console.Address != consoleAddress(&r.Plan) {
			continue
		}
		switch own, err := a.mayResume(ctx, r, d); {
		case err != nil:
			return err
		case !own:
			continue
		}
		err = a.editRoster(func(vms roster) { vms.edit(id, func(vm *resident) { vm.Unverified = !verified }) })
		if err == nil {
			err = r.startDomain(ctx, d)
		}
		if err != nil && ctx.Err() == nil {
			_ = a.event(ctx, api.Warning, "Virtual machine waits for Nova",
				"cannot start virtual machine "+vms[id].Name+" without Nova: "+err.Error())
		}
	}
	return ctx.Err()
}

// mayResume reports whether a VM is this host's own. It returns an error until its disks are available.
func (a *Agent) mayResume(ctx context.Context, r *reconciler, d *definition) (bool, error) {
	if down, _ := a.Machine.ShuttingDown(ctx); down || a.drained() {
		return false, nil
	}
	if len(d.images()) > 0 && r.Ceph != nil {
		if err := r.PoolStep("cinder").Check(ctx); err != nil {
			return false, err
		}
	}
	if r.Cloud == nil {
		return true, nil
	}
	own, err := a.reportVMs(ctx)
	return slices.Contains(own, d.ID), err
}

// listServers returns the VMs that nova has on this host, and false unless it responds soon.
func (a *Agent) listServers(ctx context.Context, c *spec.Config) ([]nova.Server, bool) {
	ctx, cancel := context.WithTimeout(ctx, novaTimeout)
	defer cancel()
	_, client, err := a.logIn(ctx, c)
	if err != nil {
		return nil, false
	}
	servers, err := client.Servers(ctx, a.Node)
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
