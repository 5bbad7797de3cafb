package config

import (
	"cmp"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// CheckStoreShare returns why Kubernetes' share of the store cannot change to a size now, or nil. 0 is the default.
func CheckStoreShare(tx *store.Tx, share int64) error {
	have, used := tx.RaisedShare(), tx.BytesInUse()
	if size := cmp.Or(share, spec.DefaultStoreShare); share < have && used > size {
		return api.Conflict.Errorf("cannot lower kubernetes.storeShare to %d MiB: the store holds %d MiB; delete "+
			"objects first, whose space is free within 10 minutes", size>>20, used>>20)
	}
	if share <= have {
		return nil
	}
	// A single member with the fixed quota of release 0.3 would make the store read-only, and any host can become one.
	fixed := func(r *api.Release) bool { return r != nil && !r.Declaration.Has(images.FeatureStoreShare) }
	u := store.Updates().Last(tx)
	downgrade := u != nil && u.State != api.Done && fixed(&u.Release)
	for _, h := range store.Hosts().Scan(tx) {
		s := h.Software
		mayReturn := (s.Updating() || s.Rollback != "") && fixed(s.Fallback)
		if h.Phase == api.InService && (fixed(s.Running) || mayReturn || downgrade) {
			return api.Conflict.Errorf("cannot raise kubernetes.storeShare: host %s runs, or may soon return to, a "+
				"release that does not support it; complete an update first, see roost update status", h.Name)
		}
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
