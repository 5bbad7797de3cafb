package spec

import (
	"encoding/json"

	"roost/appliance/spec/patch"
)

// retiredKubernetesField is a setting of release 0.4 that has no effect any more. Stored configurations, requests and
// files may have it, and lose it when they are read.
const retiredKubernetesField = "encryptForWitness" // frozen: stored

// withoutRetired returns the JSON of a configuration without the retired setting, if it has that.
func withoutRetired(text []byte) (current []byte, found bool) {
	config, _ := patch.Parse(text) // it has been decoded
	kubernetes := section(config, "kubernetes")
	_, found = kubernetes[retiredKubernetesField]
	if !found {
		return nil, false
	}
	delete(kubernetes, retiredKubernetesField)
	current, _ = json.Marshal(config) // it was decoded from JSON
	return current, true
}
