package enroll

import (
	"context"
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Removals are the hosts that operators have removed, by ID, in a form that can be kept outside the store.
type Removals map[string]*removal

// RemovalKind is the kind of the records behind [Removals].
const RemovalKind = removalKind

// ReadRemovals returns the site's removals.
func ReadRemovals(tx *store.Tx) Removals {
	out := Removals{}
	for _, id := range removals().IDs(tx) {
		r := removals().Get(tx, id)
		if h := store.Hosts().Peek(tx, id); h == nil || !r.ends(h) { // or that host was approved again
			out[id] = r
		}
	}
	return out
}

// ends reports whether a removal applies to a host with its ID.
func (r *removal) ends(h *api.Host) bool { return r.Key == "" || r.Key == h.Fingerprint }

// Apply repeats the removals in a restored store, except that of the controller self.
func (all Removals) Apply(
	ctx context.Context, restored *store.Store, by store.Actor, self string,
) (changes []api.RestoreChange, err error) {
	ids := slices.Sorted(maps.Keys(all))
	names := map[string]string{} // keyed by ID, because a transaction may run twice
	err = restored.Each(ctx, ids, func(tx *store.Tx, id string) error {
		if id == self || all[id] == nil {
			return nil
		}
		removals().PutAs(tx, id, all[id])
		if h := store.Hosts().Get(tx, id); h != nil && all[id].ends(h) {
			names[id] = h.Name
			remove(tx, id)
			tx.Audit(by, "forget host", "host/"+id, "name "+h.Name+"; forgotten after the backup")
		}
		return nil
	})
	for _, id := range slices.Sorted(maps.Keys(names)) {
		changes = append(changes, api.RestoreChange{
			Kind: "host", Name: names[id], Action: api.RestoreOmits, Detail: "forgotten after the backup",
		})
	}
	return changes, err
}
