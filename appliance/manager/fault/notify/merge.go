package notify

import (
	"reflect"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

// Merge prepares the receivers of a restored store, which already has the current alarms and events. It returns how
// they differ from the receivers in the current store. No receiver is sent an event twice.
func Merge(tx, current *store.Tx) (changes []api.RestoreChange) {
	note := func(r *api.Receiver, action string) {
		changes = append(changes, api.RestoreChange{
			Kind: "receiver", Name: r.Name, Action: action, Detail: r.Type + " at " + r.Public().Address,
		})
	}
	for _, r := range receivers().List(current) {
		if receivers().Get(tx, r.Name) == nil {
			tx.Reconcile(source, entity(r.Name), nil)
			note(r, api.RestoreRemoves)
		}
	}
	for _, r := range receivers().List(tx) {
		now := receivers().Get(current, r.Name)
		switch {
		case now == nil:
			note(r, api.RestoreReturns)
		case !reflect.DeepEqual(now, r):
			note(r, api.RestoreChanges)
		}
		d := deliveries().Get(current, r.Name)
		if d == nil || now == nil || follows(now) != follows(r) {
			d = &delivery{Schema: 1, Summary: tx.Now(), Initial: true}
			if last := fault.Events().Last(tx); last != nil {
				d.Cursor = last.ID
			}
		}
		deliveries().PutAs(tx, r.Name, d)
	}
	return changes
}
