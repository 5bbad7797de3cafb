package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
)

// No VM may run twice. Nova starts all VMs that it has on record for a host when that host's nova-compute starts. The
// record is about to change during an evacuation, and is wrong if the source of a live migration failed at its end.
// libvirt's hook refuses such a start (hook.go). This file avoids the attempt, and repairs the cause.

// identityFile has nova's ID of this hypervisor, which differs from its own copy after a reinstallation or a restore.
const identityFile = deployment.RunDir + "/compute_id"

// admitted returns the steps that start nova-compute only with an admission.
func (r *reconciler) admitted(start component.Step) []component.Step {
	wait := component.Step{Name: "admission", Limit: 10 * time.Minute}
	apply := start.Apply
	wait.Check = func(ctx context.Context) error {
		if start.Check(ctx) == nil {
			return nil
		}
		return r.admission(ctx)
	}
	start.Apply = func(ctx context.Context) error {
		if err := r.admission(ctx); err != nil { // it may have failed since the first step
			return err
		}
		return apply(ctx)
	}
	return []component.Step{wait, start}
}

// admission returns nil if nova-compute may start, because no other host can have its VMs.
func (r *reconciler) admission(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	requests := map[string]string{openstack.Admission: string(r.ReadKey(restoredFile))}
	if _, err := r.Join(ctx, api.CredentialRequest{Schema: 1, Requests: requests}); err != nil {
		return err
	}
	c, err := r.Connect(ctx)
	if err != nil {
		return err
	}
	if err := r.migrationsHaveEnded(ctx, c); err != nil {
		return err
	}
	return r.claim(ctx, c, func(s nova.Server) error {
		if s.Task != "migrating" {
			return nil
		}
		return r.DisksAreFree(ctx, s)
	})
}

// migrationsHaveEnded returns nil unless a start of nova-compute would lose track of a live migration. libvirt would
// complete that alone, so one that nova-compute has left behind is aborted.
func (r *reconciler) migrationsHaveEnded(ctx context.Context, c *nova.Client) error {
	running, err := r.agent.guests()
	state, stateErr := r.Machine.UnitState(ctx, unitCompute)
	if err := errors.Join(err, stateErr); err != nil {
		return err
	}
	for _, g := range running {
		if g.job == jobOutgoing && state != "active" {
			_, _ = r.agent.virsh(ctx, "", "domjobabort", g.id) // it fails if the migration has just ended
		}
		if g.job == jobOutgoing || g.job == jobIncoming && state == "active" {
			return fmt.Errorf("VM %s is migrating", g.name)
		}
	}
	if state != "active" {
		return nil
	}
	left, err := finishingMigrations(ctx, c, r.NodeName)
	if len(left) > 0 {
		return errors.New(left[0])
	}
	return err
}

// claim returns nil if each VM of this host runs here or is free, and adopts nova's ID of this host.
func (r *reconciler) claim(ctx context.Context, c *nova.Client, free func(nova.Server) error) error {
	servers, serversErr := c.Servers(ctx, r.NodeName)
	nodes, nodesErr := c.Nodes(ctx)
	running, err := r.agent.guests()
	if err := errors.Join(serversErr, nodesErr, err); err != nil {
		return err
	}
	for _, s := range servers {
		here := slices.ContainsFunc(running, func(g guest) bool { return g.id == s.ID })
		if r.Ceph == nil || here {
			continue
		}
		if err := free(s); err != nil && !errors.Is(err, deployment.ErrLocalDisk) &&
			!errors.Is(err, deployment.ErrLostDisk) {
			return fmt.Errorf("VM %s may have migrated: %w", s.Name, err)
		}
	}
	if i := slices.IndexFunc(nodes, func(n nova.Node) bool { return n.Service.Host == r.NodeName }); i >= 0 {
		return component.File{Path: identityFile, Mode: 0o644, Text: nodes[i].ID}.Write(r.Root)
	}
	return os.RemoveAll(r.Path(identityFile))
}

// compareWithNova copies nova's record of the running VMs into the roster, and looks after those that it has elsewhere.
func (a *Agent) compareWithNova(ctx context.Context, config *spec.Config) error {
	running, err := a.guests()
	if err != nil || len(running) == 0 {
		a.setMisplaced(nil)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	r, c, err := a.logIn(ctx, config)
	if err != nil || r.restoring() {
		return errUnsettled // the control plane has its own alarms
	}
	servers, err := c.Servers(ctx, a.Node)
	if err != nil {
		return errUnsettled
	}
	misplaced := map[string]nova.Server{}
	settled := true
	for _, g := range running {
		i := slices.IndexFunc(servers, func(s nova.Server) bool { return s.ID == g.id })
		if i >= 0 {
			settled = settled && servers[i].Task == ""
			continue
		}
		s, failure := c.Server(ctx, g.id)
		switch {
		case isNotFound(failure) && !a.roster()[g.id].Unverified: // it is not nova's, or nova-compute removes it
			continue
		case failure == nil && s.Host != a.Node && mustYield(ctx, c, s):
			// Nova refuses to evacuate a VM to a host that has its domain. This fails for one that is transient.
			_, _ = a.virsh(ctx, "", "undefine", "--keep-nvram", g.id)
			fallthrough
		case isNotFound(failure):
			err = errors.Join(err, a.destroyStray(ctx, g))
		case failure != nil:
			return errUnsettled
		case s.Host != a.Node:
			misplaced[g.id] = s
		}
		settled = false
	}
	a.setMisplaced(misplaced)
	err = errors.Join(err, a.editRoster(func(vms roster) {
		for _, g := range running {
			if _, found := vms[g.id]; !found && a.runs(g.id) {
				vms[g.id] = resident{Name: g.name}
			}
		}
		for _, s := range servers {
			vms.follow(s)
		}
		for id := range misplaced {
			vms.edit(id, func(vm *resident) { vm.Active = false })
		}
	}))
	if err == nil && !settled {
		return errUnsettled
	}
	return err
}

func (a *Agent) setMisplaced(list map[string]nova.Server) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.vms.misplaced = list
}

// destroyStray powers off a VM that nova has deleted, or starts on another host.
func (a *Agent) destroyStray(ctx context.Context, g guest) error {
	if _, err := a.virsh(ctx, "", "destroy", g.id); err != nil {
		return err
	}
	_ = a.event(ctx, api.Minor, "Virtual machine powered off",
		"virtual machine "+g.name+" was powered off on "+a.Node+", because Nova does not have it there")
	return a.discharge(g.id)
}

// mustYield reports whether a VM that nova has on another host is about to start there or elsewhere. It has arrived
// here by a migration or an evacuation that nova will never complete.
func mustYield(ctx context.Context, c *nova.Client, s nova.Server) bool {
	starts := []string{"rebooting_hard", "reboot_pending_hard", "reboot_started_hard", "powering-on"}
	return s.Host != "" && (slices.Contains(starts, s.Task) || isStray(ctx, c, s))
}

// isStray reports whether a VM's host is down, and the VM is not arriving from there. An evacuation records the new
// host last, so the VM is read again after the evacuations.
func isStray(ctx context.Context, c *nova.Client, s nova.Server) bool {
	service, err := c.ComputeService(ctx, s.Host)
	if err != nil || service == nil || service.State != "down" {
		return false
	}
	arriving, listErr := c.Evacuating(ctx, s.Host, "accepted", "pre-migrating", "done")
	now, err := c.Server(ctx, s.ID)
	return listErr == nil && err == nil && !slices.Contains(arriving, s.ID) && now.Host == s.Host &&
		(now.Task == "migrating" || now.Task == "")
}
