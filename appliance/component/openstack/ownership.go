package openstack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

// No VM may run twice. Nova starts all VMs that it has on record for a host when that host's nova-compute starts. The
// record is about to change during an evacuation, and is wrong if the source of a live migration failed at its end.

// admission is the name of the request with which a hypervisor asks the site whether it may start nova-compute.
const admission = "admission"

// admit is the site's response to such a request. The placement that a host has stored may predate its fence.
// restored is the ID of the last restore that the host has followed.
func admit(by component.Requester, restored string) error {
	if d := by.Placement.Databases; d.Restore.Pending() || d.Restored != "" && d.Restored != restored {
		return api.Conflict.Errorf("%s has yet to follow the restore of OpenStack's databases", by.Host.Name)
	}
	if by.Placement.Isolation(by.Host.ID).InForce() || by.Placement.Cloud.Evacuation(by.Host.Name) != nil {
		return api.Conflict.Errorf("the VMs of %s are being evacuated; roost alarm list shows any that are stranded",
			by.Host.Name)
	}
	return nil
}

// identityFile has nova's ID of this hypervisor, which differs from its own copy after a reinstallation or a restore.
const identityFile = runDir + "/compute_id"

// admitted returns the steps that start nova-compute only with an admission.
func (b *computeReconciler) admitted(start component.Step) []component.Step {
	wait, apply := component.Step{Name: "admission", Limit: 10 * time.Minute}, start.Apply
	wait.Check = func(ctx context.Context) error {
		if start.Check(ctx) == nil {
			return nil
		}
		return b.admission(ctx)
	}
	start.Apply = func(ctx context.Context) error {
		if err := b.admission(ctx); err != nil { // it may have failed since the first step
			return err
		}
		return apply(ctx)
	}
	return []component.Step{wait, start}
}

// admission returns nil if nova-compute may start, because no other host can have its VMs.
func (b *computeReconciler) admission(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	requests := map[string]string{admission: string(b.read(restoredFile))}
	if _, err := b.Join(ctx, api.CredentialRequest{Schema: 1, Requests: requests}); err != nil {
		return err
	}
	c, err := b.connect(ctx, false)
	if err != nil {
		return err
	}
	return b.claim(ctx, c, func(s server) error {
		if s.Task != "migrating" {
			return nil
		}
		return b.disksAreFree(ctx, s)
	})
}

// claim returns nil if each VM of this host runs here or is free, and adopts nova's ID of this host.
func (b *computeReconciler) claim(ctx context.Context, c *cloud, free func(server) error) error {
	servers, serversErr := c.servers(ctx, b.node)
	nodes, nodesErr := c.nodes(ctx)
	running, err := b.guests()
	if err := errors.Join(serversErr, nodesErr, err); err != nil {
		return err
	}
	for _, s := range servers {
		here := slices.ContainsFunc(running, func(g guest) bool { return g.id == s.ID })
		if b.ceph == nil || here {
			continue
		}
		if err := free(s); err != nil && !errors.Is(err, errLocalDisk) {
			return fmt.Errorf("VM %s may have migrated: %w", s.Name, err)
		}
	}
	if i := slices.IndexFunc(nodes, func(n node) bool { return n.Service.Host == b.node }); i >= 0 {
		return component.File{Path: identityFile, Mode: 0o644, Text: nodes[i].ID}.Write(b.Root)
	}
	return os.RemoveAll(b.at(identityFile))
}

// strayStep returns the step that destroys the VMs that nova has on record for a host that is down. They have arrived
// by a migration that nova will never complete, and it starts them again elsewhere.
func (b *computeReconciler) strayStep() component.Step {
	return component.Step{Name: "stray VMs", Serves: component.Always, Check: func(ctx context.Context) error {
		running, err := b.guests()
		if err != nil || len(running) == 0 || b.restoring() {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		strays, _ := b.strays(ctx, running) // the control plane has its own alarms
		for _, id := range strays {
			if _, err := b.virsh(ctx, "", "destroy", id); err != nil {
				return err
			}
		}
		return nil
	}}
}

func (b *computeReconciler) strays(ctx context.Context, running []guest) (ids []string, err error) {
	c, err := b.connect(ctx, false)
	for _, g := range running {
		if err != nil || b.isOwned(g.id) {
			continue
		}
		switch s, err := c.server(ctx, g.id); {
		case err != nil: // nova-compute removes deleted ones
		case s.Host == b.node && s.Task == "":
			b.setOwned(running, g.id)
		case s.Host != b.node && c.isStray(ctx, s):
			ids = append(ids, g.id)
		}
	}
	return ids, err
}

// isStray reports whether a VM's host is down, and the VM is not arriving from there. An evacuation records the new
// host last, so the VM is read again after the evacuations.
func (c *cloud) isStray(ctx context.Context, s server) bool {
	service, err := c.computeService(ctx, s.Host)
	if err != nil || service == nil || service.State != "down" {
		return false
	}
	arriving, listErr := c.evacuating(ctx, s.Host, "accepted", "pre-migrating", "done")
	now, err := c.server(ctx, s.ID)
	return listErr == nil && err == nil && !slices.Contains(arriving, s.ID) && now.Host == s.Host &&
		(now.Task == "migrating" || now.Task == "")
}

func (h *Host) isOwned(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.Now().Before(h.owned[id])
}

// setOwned records that nova has a running VM on this host, which spares it further queries for a while.
func (h *Host) setOwned(running []guest, id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := map[string]time.Time{}
	for _, g := range running {
		next[g.id] = h.owned[g.id]
	}
	next[id], h.owned = h.Now().Add(10*time.Minute), next
}
