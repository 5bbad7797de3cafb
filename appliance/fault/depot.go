package fault

import (
	"fmt"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

// Depot is how the active controller's depot stands.
type Depot struct {
	Untrusted []Untrusted
	Free      int64 // bytes
	Largest   int64 // bytes of its largest release; 0: it has none
	Full      error // why no release can be pushed now; nil: one can
}

// Untrusted is a release that no host of the site installs.
type Untrusted struct {
	Release images.Digest // empty: it cannot be read
	Name    string        // with its version
	Reason  string
}

// depot finds releases that are of no use, and a depot that cannot take the next one.
func (f *findings) depot() {
	d := f.facts.Depot
	f.knows(fromDepot, "release-untrusted")
	for _, r := range d.Untrusted {
		id := r.Release.Hex()
		if r.Release == "" {
			id = strings.ReplaceAll(r.Name, "/", "-")
		}
		f.add(fromDepot, "release-untrusted", "release/"+id, nil, "release "+r.Name+": "+r.Reason)
	}
	f.wrong[Scope{fromDepot, "site"}] = nil
	room := fmt.Sprintf("%d MB are free in the depot, and its largest release takes %d MB", d.Free/1e6, d.Largest/1e6)
	switch {
	case d.Full != nil:
		f.add(fromDepot, "depot-full", "site", nil, d.Full.Error()).Severity = api.Major
	case d.Free < d.Largest:
		f.add(fromDepot, "depot-full", "site", nil, room).Severity = api.Major
	case d.Free < 2*d.Largest:
		f.add(fromDepot, "depot-full", "site", nil, room)
	}
}
