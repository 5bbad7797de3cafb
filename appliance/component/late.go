package component

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
)

// lateSoon is the time before the end of a certificate in which it must be renewed the same day.
const lateSoon = 7 * 24 * time.Hour

// Certificates adds a condition if one of a component's certificates, PEM by name, should have been renewed long ago.
// It is due after two thirds of its life (see [certificate.Renewable]), and late after another ninth: ten days of
// ninety.
func (f *Faults) Certificates(component string, chains map[string][]byte) {
	var first time.Time
	text := ""
	for _, name := range slices.Sorted(maps.Keys(chains)) {
		chain, err := certificate.ParseChain(chains[name])
		if err != nil || len(chain) == 0 {
			continue // the component's steps tell
		}
		leaf := chain[0]
		left, life := leaf.NotAfter.Sub(f.Now), leaf.NotAfter.Sub(leaf.NotBefore)
		if left < life*2/9 && (first.IsZero() || leaf.NotAfter.Before(first)) {
			first = leaf.NotAfter
			text = fmt.Sprintf("%s: certificate %s of %s ends on %s",
				f.Node, name, component, first.UTC().Format(time.DateOnly))
		}
	}
	if text == "" {
		return
	}
	c := f.Add("component-certificate-late", f.Host+"/component/"+component, nil, text)
	if first.Sub(f.Now) < lateSoon {
		c.Severity = api.Major
	}
}
