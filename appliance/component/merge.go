package component

import (
	"slices"

	"roost/appliance/store"
)

// Merge copies secrets from the site's current store into a restored one, for components that are missing from the
// backup and for the named ones. Hosts still hold data and certificates that depend on these secrets.
func Merge(tx, current *store.Tx, keep ...string) {
	for _, name := range secrets().IDs(current) {
		if secrets().Get(tx, name) == nil || slices.Contains(keep, name) {
			secrets().Copy(tx, current, name)
		}
	}
}
