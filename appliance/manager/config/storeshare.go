package config

import (
	"cmp"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// CheckStoreShare returns why Kubernetes' share of the store cannot change to a size now, or nil. 0 is the default.
func CheckStoreShare(tx *store.Tx, share int64) error {
	have := tx.RaisedShare()
	used := tx.BytesInUse()
	if size := cmp.Or(share, spec.DefaultStoreShare); share < have && used > size {
		return api.Conflict.Errorf("cannot lower kubernetes.storeShare to %d MiB: the store holds %d MiB; delete "+
			"objects first, whose space is free within 10 minutes", size>>20, used>>20)
	}
	return nil
}

// checkStoreShareOfSite is [CheckStoreShare] for a change of the site's configuration. Kubernetes can always be
// disabled; its share then remains until the data fit the default.
func checkStoreShareOfSite(tx *store.Tx, have, next *spec.Kubernetes) error {
	if next == nil || next.RaisedStoreShare() == have.RaisedStoreShare() {
		return nil
	}
	return CheckStoreShare(tx, next.RaisedStoreShare())
}

// checkStoreShareOfHost refuses a share for one host.
func checkStoreShareOfHost(h *api.Host, have, next, site *spec.Kubernetes) error {
	if share := next.RaisedStoreShare(); next != nil && share != have.RaisedStoreShare() &&
		share != site.RaisedStoreShare() {
		return api.Invalid.Errorf("cannot set kubernetes.storeShare for host %s alone: it applies to the entire "+
			"site; use roost site config", h.Name)
	}
	return nil
}
