package config

import (
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// requireAdmin refuses a change of Kubernetes by which an operator could get the rights of its admins.
func requireAdmin(tx *store.Tx, by store.Actor, have, next *spec.Kubernetes) error {
	setting, site := have.AdminOnly(next), store.Sites().Get(tx, "site")
	if setting == "" || site == nil {
		return nil
	}
	for _, entry := range site.Operators {
		if name, role, _ := strings.Cut(entry, " "); by.Name == "operator/"+name && role != "admin" {
			return api.Denied.Errorf("cannot change %s with the role %s: it can give control of the cluster and its "+
				"hosts; ask an admin", setting, role)
		}
	}
	return nil
}
