package config

import (
	"cmp"
	"maps"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// requireAdmin refuses a change that could give an operator admin rights, root on a host, or secrets.
func requireAdmin(by store.Actor, have, next spec.Shared) error {
	setting := cmp.Or(have.Kubernetes.AdminOnly(next.Kubernetes), have.OpenStack.AdminOnly(next.OpenStack),
		adminOnly(&have, &next))
	isManager := by.Role == "" && strings.HasPrefix(by.Name, "manager/") // every caller of the API has a role
	if setting == "" || by.Role == "admin" || isManager {
		return nil
	}
	return api.Denied.Errorf("cannot change %s with the role %s: it can give control of the site's "+
		"hosts; ask an admin", setting, cmp.Or(by.Role, "none"))
}

// adminOnly returns a changed setting that needs an admin, or "".
func adminOnly(have, next *spec.Shared) string {
	if !maps.Equal(have.Network.Auths(), next.Network.Auths()) { // another CA could reveal the stored password
		return "auth of a NIC"
	}
	if !have.Firewall.Equal(next.Firewall) {
		return "firewall"
	}
	if have.DiskEncryption != next.DiskEncryption {
		return "diskEncryption"
	}
	for _, name := range have.ChangedSettings(&next.System) {
		if spec.NeedsAdmin(name) {
			return name
		}
	}
	return ""
}
