package software

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// RevokedKeys are the release keys that admins have revoked, in a form that can be kept outside the store.
type RevokedKeys []*api.ReleaseKey

// ReadRevokedKeys returns those of the site.
func ReadRevokedKeys(tx *store.Tx) RevokedKeys {
	return slices.DeleteFunc(store.ReleaseKeys().List(tx), func(k *api.ReleaseKey) bool {
		return k.State != api.KeyRevoked
	})
}

// Apply revokes the keys in a restored store.
func (keys RevokedKeys) Apply(tx *store.Tx) {
	for _, k := range keys {
		store.ReleaseKeys().Put(tx, k)
	}
}
