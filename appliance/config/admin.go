package config

import (
	"cmp"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// requireAdmin refuses a change of the components that could give an operator admin rights.
func requireAdmin(tx *store.Tx, by store.Actor, have, next spec.Components) error {
	setting := cmp.Or(have.Kubernetes.AdminOnly(next.Kubernetes), have.OpenStack.AdminOnly(next.OpenStack))
	site := store.Sites().Get(tx, "site")
	if setting == "" || site == nil {
		return nil
	}
	for _, entry := range site.Operators {
		if name, role, _ := strings.Cut(entry, " "); by.Name == "operator/"+name && role != "admin" {
			return api.Denied.Errorf("cannot change %s with the role %s: it can give control of the site's "+
				"hosts; ask an admin", setting, role)
		}
	}
	return nil
}
