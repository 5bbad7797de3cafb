package software

import (
	"slices"

	"roost/appliance/api"
	"roost/images"
)

// Refusing returns the IDs of the hosts that refuse a release until its failure is cleared.
func Refusing(hosts []*api.Host, release images.Digest) (ids []string) {
	for _, h := range hosts {
		if slices.Contains(refusals(h), release) {
			ids = append(ids, h.ID)
		}
	}
	return ids
}
