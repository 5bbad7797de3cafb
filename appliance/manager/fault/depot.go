package fault

import (
	"fmt"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

// Depot is the status of the active controller's depot.
type Depot struct {
	Untrusted []Untrusted
	Free      int64 // bytes
	Largest   int64 // size of the largest release in bytes; 0 if the depot is empty
	Full      error // why a push would be rejected; nil if it would succeed
}

// Untrusted is a release that the site's hosts would refuse to install.
type Untrusted struct {
	Release images.Digest // empty if the release is unreadable
	Name    string        // name and version
	Reason  string
}

// depot reports untrusted releases and a depot that has no space for the next release.
func (f *collector) depot() {
	d := f.facts.Depot
	f.owns(fromDepot, "release-untrusted")
	for _, r := range d.Untrusted {
		id := r.Release.Hex()
		if r.Release == "" {
			id = strings.ReplaceAll(r.Name, "/", "-")
		}
		f.add(fromDepot, "release-untrusted", "release/"+id, nil, "release "+r.Name+": "+r.Reason)
	}
	f.conditions[Scope{fromDepot, "site"}] = nil
	text := fmt.Sprintf("the depot has %d MB free, and its largest release takes %d MB", d.Free/1e6, d.Largest/1e6)
	switch {
	case d.Full != nil:
		f.add(fromDepot, "depot-full", "site", nil, d.Full.Error()).Severity = api.Major
	case d.Free < d.Largest:
		f.add(fromDepot, "depot-full", "site", nil, text).Severity = api.Major
	case d.Free < 2*d.Largest:
		f.add(fromDepot, "depot-full", "site", nil, text)
	}
}
