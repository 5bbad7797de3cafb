package software

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// Undo starts an update that rolls the hosts of another one back. The ID "latest" selects the newest update whose
// release a host still runs. With want.DryRun, it only returns the plan, with the changes that would be lost.
//
// It takes no backup first, because an undo must work while OpenStack is down.
func (m *Manager) Undo(ctx context.Context, by store.Actor, id string, want *api.UndoRequest) (*api.UndoPlan, error) {
	if err := checkDespite(want.Despite); err != nil {
		return nil, err
	}
	if want.DryRun {
		return m.planUndo(ctx, id, want)
	}
	var plan *api.UndoPlan
	active := m.controllers(ctx).Active
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) (err error) {
		plan, err = proposeUndo(tx, id, want.Despite, active)
		if err != nil {
			return err
		}
		return startUndo(tx, by, plan, want)
	})
	if err != nil {
		return nil, err
	}
	return plan, nil
}

func startUndo(tx *store.Tx, by store.Actor, plan *api.UndoPlan, want *api.UndoRequest) error {
	u := plan.Update
	detail := fmt.Sprintf("undoes update %s, %d hosts", u.Undoes, len(u.Hosts))
	if plan.Loses {
		if !want.AcceptLoss {
			return &api.Problem{
				Kind:   api.Conflict,
				Detail: "cannot undo update " + u.Undoes + ": all changes in OpenStack since then would be lost",
				Hint:   "roost update undo lists them, and asks to accept the loss, which needs the role admin",
			}
		}
		detail += ", loss of OpenStack's changes accepted"
	}
	if len(want.Despite) > 0 {
		detail += ", despite " + strings.Join(want.Despite, ", ")
	}
	if undone := store.Updates().Get(tx, u.Undoes); undone.State != api.Done {
		abort(tx, by, undone)
		store.Updates().Put(tx, undone)
		tx.Audit(by, "abort update", "update/"+undone.ID, undone.Reason)
	}
	u.ID = tx.NextID()
	u.By = by.Name
	store.Updates().Put(tx, u)
	tx.Audit(by, "undo update", "update/"+u.ID, detail)
	return nil
}

func (m *Manager) planUndo(ctx context.Context, id string, want *api.UndoRequest) (plan *api.UndoPlan, err error) {
	active := m.controllers(ctx).Active
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		plan, err = proposeUndo(tx, id, want.Despite, active)
		if err == nil {
			annotate(tx, plan.Update)
		}
		return err
	})
	if err != nil || !plan.Loses {
		return plan, err
	}
	if m.config.CloudChanges == nil {
		plan.Unavailable = "this controller cannot read the databases"
	} else {
		plan.Changes, err = m.config.CloudChanges(ctx)
		if err != nil {
			plan.Changes = nil
			plan.Unavailable = err.Error()
		}
	}
	return plan, nil
}

// proposeUndo builds the undo of an update, if it may start now. active is the ID of the active controller.
func proposeUndo(tx *store.Tx, id string, despite []string, active string) (*api.UndoPlan, error) {
	undone, err := findUndoable(tx, id)
	if err != nil {
		return nil, err
	}
	hosts := remaining(tx, undone)
	if why := checkUndo(tx, undone, hosts); why != nil {
		why.Detail = fmt.Sprintf("cannot undo update %s to %s: %s", undone.ID, undone.Title(), why.Detail)
		return nil, why
	}
	slices.Reverse(hosts)
	sort.SliceStable(hosts, func(i, j int) bool { return hosts[i].ID != active && hosts[j].ID == active })
	controller := slices.IndexFunc(hosts, func(h *api.Host) bool { return h.Personality.RunsControlPlane() })
	previous := hosts[max(0, controller)].Software.Fallback
	u := &api.Update{
		Schema: 1, Release: *previous, Parallelism: undone.Parallelism, Only: undone.Only, Force: true,
		Despite: despite, State: api.Running, Started: tx.Now(),
		Undoes: undone.ID, Undone: api.UndoState{Release: undone.Release.Digest},
		ControllersFirst: !undone.ControllersFirst,
	}
	if restore := store.Placement(tx).Databases.Restore; restore.Error != "" {
		u.Undone.FailedRestore = restore.ID
	}
	sort.SliceStable(hosts, func(i, j int) bool { return goesFirst(u, hosts[i]) && !goesFirst(u, hosts[j]) })
	plan := &api.UndoPlan{Update: u}
	for _, h := range hosts {
		u.Hosts = append(u.Hosts, api.HostUpdate{Host: h.ID, Name: h.Name, State: waiting})
		if direction(h, h.Software.Fallback, images.OpenStack) < 0 {
			u.Undone.Series = h.Series(images.OpenStack)
			plan.Loses = plan.Loses || h.Personality.RunsControlPlane()
		}
	}
	estimate(u, store.Updates().Scan(tx))
	plan.Loses = plan.Loses && !slices.ContainsFunc(without(tx, hosts), func(h *api.Host) bool {
		return keepsDatabases(h, u.Undone.Series)
	})
	u.Undone.Loses = plan.Loses
	if plan.Loses {
		if p := store.Placement(tx); p.Cloud.HasVolume() && p.Databases.Series == u.Undone.Series &&
			p.Databases.Snapshot != previous.SeriesOf(images.OpenStack) {
			return nil, conflict("cannot undo update "+undone.ID+": the volume of OpenStack's databases has no "+
				"snapshot from before it", "update to a later release instead")
		}
		u.Notes = []string{"OpenStack's databases return to their state before update " + undone.ID +
			", with the passwords, roles and security groups of that time; its APIs are unavailable meanwhile",
			"most VMs restart: an earlier Nova accepts no VMs until then, and each VM returns to its host of that time"}
	}
	u.Notes = append(u.Notes, "each host then refuses "+undone.Title()+" until you run roost host clear")
	u.Notes = append(u.Notes, outages(u, hosts)...)
	return plan, nil
}

// findUndoable returns the update with an ID, or for "latest" the newest one whose release a host still runs.
func findUndoable(tx *store.Tx, id string) (*api.Update, error) {
	if id != "latest" {
		return Find(tx, id)
	}
	for _, u := range slices.Backward(store.Updates().Scan(tx)) {
		if u.Undoes == "" && len(remaining(tx, u)) > 0 {
			return u, nil
		}
	}
	return nil, &api.Problem{
		Kind: api.NotFound, Detail: "cannot undo update: no host runs the release of an update",
		Hint: "roost update list shows the site's updates",
	}
}

// remaining returns the hosts of an update that run its release, in its order.
func remaining(tx *store.Tx, u *api.Update) (hosts []*api.Host) {
	for _, hu := range u.Hosts {
		if h := store.Hosts().Peek(tx, hu.Host); h != nil && h.Phase == api.InService && runs(h, u) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// checkUndo returns why the hosts that run the release of an update cannot all roll back now, or nil.
func checkUndo(tx *store.Tx, undone *api.Update, hosts []*api.Host) *api.Problem {
	switch other := current(tx); {
	case undone.Undoes != "":
		return conflict("it is an undo", "run roost host clear on its hosts, and start the update again")
	case undone.State == api.Running:
		return conflict("it is running", "pause it first with roost update pause")
	case other != nil && other.ID != undone.ID:
		return inProgress(other)
	case len(hosts) == 0:
		return conflict("none of its hosts runs that release", "roost host list shows what they run")
	}
	if why := cmp.Or(checkRestore(tx), checkSecrets(tx, false),
		checkLater(tx, undone, hosts[0].Software.Fallback)); why != nil {
		return why
	}
	if name := ChangingHost(tx, undone); name != "" {
		return conflict("host "+name+" is changing its release", "wait until it has finished")
	}
	others := without(tx, hosts)
	for _, h := range hosts {
		if why := checkFallback(tx, h, others); why != nil {
			return why
		}
	}
	return nil
}

// ChangingHost returns the name of a host of an update that is changing its release, or "". It delays an undo.
func ChangingHost(tx *store.Tx, u *api.Update) string {
	for _, hu := range u.Hosts {
		h := store.Hosts().Peek(tx, hu.Host)
		if h == nil {
			continue
		}
		if s := h.Software; s.Updating() || s.Rollback != "" || s.Wanted != nil && !runs(h, u) {
			return h.Name
		}
	}
	return ""
}

// checkLater rejects an undo if a later update has replaced the previous release of one of its hosts. A host that
// already runs previous, which may be nil, is not in the way.
func checkLater(tx *store.Tx, undone *api.Update, previous *api.Release) *api.Problem {
	for _, later := range slices.Backward(store.Updates().Scan(tx)) {
		if later.ID == undone.ID {
			break
		}
		if later.Undoes != "" || later.Release.Digest == undone.Release.Digest ||
			previous != nil && later.Release.Digest == previous.Digest {
			continue
		}
		for _, h := range remaining(tx, later) {
			if slices.ContainsFunc(undone.Hosts, func(hu api.HostUpdate) bool { return hu.Host == h.ID }) {
				return conflict("host "+h.Name+" has since been updated to "+later.Title(),
					"undo that with roost update undo "+later.ID)
			}
		}
	}
	return nil
}

// checkFallback returns why a host cannot roll back in an undo that does not include the others, or nil.
func checkFallback(tx *store.Tx, h *api.Host, others []*api.Host) *api.Problem {
	const downgrade = "to install an older release, use roost update start --force"
	to := h.Software.Fallback
	if to == nil {
		return conflict(fmt.Sprintf("host %s cannot roll back: %s", h.Name,
			cmp.Or(h.Software.Retired, "its other slot no longer has the previous release")), downgrade)
	}
	local := !store.Placement(tx).Cloud.HasVolume() && h.Component("openstack-controller") != nil
	if local && direction(h, to, images.OpenStack) < 0 && h.Software.Kept == nil {
		return conflict("host "+h.Name+" no longer has the snapshot of OpenStack's databases",
			"update to a later release instead")
	}
	return checkRollback(tx, h, others)
}

func conflict(detail, hint string) *api.Problem {
	return &api.Problem{Kind: api.Conflict, Detail: detail, Hint: hint}
}
