package component

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
)

// expiryUrgent is the remaining validity below which a certificate must be renewed the same day.
const expiryUrgent = 7 * 24 * time.Hour

// Certificates adds a condition if the renewal of one of a component's certificates (PEM, by name) is overdue. Renewal
// is due after two thirds of the lifetime (see [certificate.Renewable]), and overdue after another ninth: ten days of
// ninety.
func (f *Faults) Certificates(component string, chains map[string][]byte) {
	var first time.Time
	text := ""
	for _, name := range slices.Sorted(maps.Keys(chains)) {
		chain, err := certificate.ParseChain(chains[name])
		if err != nil || len(chain) == 0 {
			continue // the component's steps report this
		}
		leaf := chain[0]
		left := leaf.NotAfter.Sub(f.Now)
		life := leaf.NotAfter.Sub(leaf.NotBefore)
		if left < life*2/9 && (first.IsZero() || leaf.NotAfter.Before(first)) {
			first = leaf.NotAfter
			text = fmt.Sprintf("%s: certificate %s of %s expires on %s",
				f.Node, name, component, first.UTC().Format(time.DateOnly))
		}
	}
	if text == "" {
		return
	}
	c := f.Add("component-certificate-late", f.Host+"/component/"+component, nil, text)
	if first.Sub(f.Now) < expiryUrgent {
		c.Severity = api.Major
	}
}
