package openstack

import (
	"maps"

	"roost/appliance/api"
	"roost/appliance/component"
)

// SecretHistory is the primary credential keys of all generations, oldest first and without separators.
const SecretHistory = "credential-keys-history"

// Combine returns the generation in use.
func (Authority) Combine(generations []component.Secrets, state api.Secrets) (component.Secrets, error) {
	current := state.Generation(Name, api.SecretsSwitching)
	out := maps.Clone(generations[current])
	for _, have := range generations[:current+1] {
		out[SecretHistory] = append(out[SecretHistory], have[CredentialKeys()[1]]...)
	}
	return out, nil
}
