package enroll

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Merge copies the facts about hosts from the site's current store into a restored one. Removed hosts and replaced
// keys stay revoked, the current controllers remain, and hosts keep their state. Only their configuration comes from
// the backup. Other hosts that were approved since the backup request readmission, unless a service would then run
// twice.
func Merge(ctx context.Context, restored *store.Store, current *store.Tx) (changes []api.RestoreChange, err error) {
	if err := restored.Import(ctx, current, removalKind); err != nil {
		return nil, err
	}
	m := merger{current: current, admitted: slices.DeleteFunc(store.Hosts().List(current), isDiscovered)}
	var ids []string
	err = restored.View(ctx, func(tx *store.Tx) error {
		ids = store.Hosts().IDs(tx)
		if first := api.FirstController(store.Hosts().Scan(tx)); first != nil {
			m.first = store.Configs().Get(tx, first.ID)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, h := range m.admitted {
		ids = append(ids, h.ID)
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	results := map[string]api.RestoreChange{} // keyed by ID, because a transaction may run twice
	err = restored.Each(ctx, ids, func(tx *store.Tx, id string) error {
		results[id] = m.merge(tx, id)
		return nil
	})
	for _, id := range ids {
		if results[id].Action != "" {
			changes = append(changes, results[id])
		}
	}
	return changes, err
}

func isDiscovered(h *api.Host) bool { return h.Phase == api.Discovered }

type merger struct {
	current  *store.Tx
	admitted []*api.Host  // hosts in the current store
	first    *spec.Config // configuration of the backup's first controller; may be nil
}

// merge merges one host. The action of the result is empty if there is nothing to report.
func (m *merger) merge(tx *store.Tx, id string) api.RestoreChange {
	old := store.Hosts().Get(tx, id)
	at := slices.IndexFunc(m.admitted, func(h *api.Host) bool { return h.ID == id })
	if at < 0 {
		action, detail := m.absent(tx, old)
		return api.RestoreChange{Kind: "host", Name: old.Name, Action: action, Detail: detail}
	}
	now := m.admitted[at]
	out := api.RestoreChange{Kind: "host", Name: now.Name}
	removals().Delete(tx, id)
	added := old == nil || isDiscovered(old)
	serves := len(instanceBlockers(store.ServiceGroups().Scan(m.current), now)) > 0
	switch {
	case added && !now.Personality.RunsControlPlane() && !serves:
		remove(tx, id)
		out.Action = api.RestoreRemoves
		out.Detail = "approved after the backup; it asks to be approved again"
		return out
	case added && now == api.FirstController(m.admitted) && m.first != nil:
		store.FirstConfig(tx, id, inherit(m.first, store.Configs().Get(m.current, id)))
		out.Action = api.RestoreKeeps
		out.Detail = "replaces the first controller of the backup"
	case added || old.Fingerprint != now.Fingerprint || old.Name != now.Name:
		store.Configs().Copy(tx, m.current, id)
		store.Differences().Copy(tx, m.current, id)
		out.Action = api.RestoreKeeps
		out.Detail = "installed after the backup"
	}
	store.Hosts().Copy(tx, m.current, id)
	store.Inventories().Copy(tx, m.current, id)
	enrollments().Copy(tx, m.current, id)
	grants().Copy(tx, m.current, id)
	adoptions().Delete(tx, id)
	return out
}

// absent handles a host of the backup that is not in the current site. It returns only if no operator removed it, as
// after an earlier restore from an older backup.
func (m *merger) absent(tx *store.Tx, h *api.Host) (action, detail string) {
	removed := removals().Get(tx, h.ID)
	switch {
	case removed != nil && (removed.Key == "" || removed.Key == h.Fingerprint):
		detail = "forgotten after the backup"
	case isDiscovered(h):
		return "", ""
	case h.Personality.RunsControlPlane():
		detail = "no longer a controller of the site"
	case slices.ContainsFunc(m.admitted, func(other *api.Host) bool { return other.Name == h.Name }):
		detail = "another host has its name"
	default:
		return api.RestoreReturns, string(h.Personality)
	}
	remove(tx, h.ID)
	return api.RestoreOmits, detail
}
