package kubernetes

import (
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// A cluster gets two markers with its CA, and hosts receive them with their keys. Each is missing in a cluster that is
// older than its settings. Until the site has written those out, they keep the meaning that release 0.4 gives them.
const (
	securityMarker   = "pod-security"  // frozen: stored; release 0.4 reads the default level from it
	protectionMarker = "protect-hosts" // frozen: stored
)

// formerDefaults returns the meanings of absent settings that differ from their defaults.
func formerDefaults(has func(marker string) bool) (k spec.Kubernetes) {
	if !has(securityMarker) {
		k.PodSecurity = spec.Privileged
	}
	if !has(protectionMarker) {
		k.ProtectHosts = new(false)
		k.StrictIngress = new(false)
		k.NodePortAddresses = spec.PrimaryAddress // kube-proxy's default with nftables
	}
	return k
}

// FormerDefaults returns the meanings of the absent settings of the site's cluster that differ from their defaults. A
// cluster that does not exist yet has none.
func FormerDefaults(tx *store.Tx) spec.Kubernetes {
	have := component.FirstSecrets(tx, name)
	return formerDefaults(func(marker string) bool { return have == nil || have[marker] != nil })
}

// resolve returns the settings as they apply to this host's cluster.
func (a *Agent) resolve(k *spec.Kubernetes) spec.Kubernetes {
	return k.WithSafeguards(formerDefaults(func(marker string) bool {
		_, err := a.Keys.Read(marker) // the step "keys" fails if the directory is unreadable
		return err == nil
	})).Defaults()
}
