package fault

import "roost/appliance/store"

// Discard deletes an alarm without an event, so that its next occurrence is a new one.
func Discard(tx *store.Tx, id string) { store.Alarms().Delete(tx, id) }
