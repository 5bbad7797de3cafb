package fault

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
)

const (
	manyRefused = 20 // requests within ten minutes
	mostNamed   = 10 // addresses, by a controller that is not the active one
)

// access finds addresses from which somebody may be trying to get in.
func (f *findings) access() {
	f.knows(fromAccess, "access-refused-often")
	for address, n := range f.facts.Refused {
		if n >= manyRefused {
			f.add(fromAccess, "access-refused-often", "address/"+address, nil,
				fmt.Sprintf("%s was refused %d times within ten minutes", address, n))
		}
	}
}

// RefusedBy returns the same for a controller that is not the active one. Its host tells the site, so the addresses are
// named below that.
func (k *Kinds) RefusedBy(controller *api.Host, refused map[string]int) (wrong []api.Condition) {
	for _, address := range slices.Sorted(maps.Keys(refused)) {
		if n := refused[address]; n >= manyRefused && len(wrong) < mostNamed {
			wrong = append(wrong, k.Condition("access-refused-often", "host/"+controller.ID+"/address/"+address, nil,
				fmt.Sprintf("%s: %s was refused %d times within ten minutes", controller.Name, address, n)))
		}
	}
	return wrong
}

// console finds the end of the certificate that was installed for the console. The site cannot renew it by itself.
func (f *findings) console() {
	f.wrong[Scope{fromConsole, "site"}] = nil
	if end := *f.facts.Console; !end.IsZero() {
		f.measure(fromConsole, "console-certificate-expiring", "site", nil, f.daysUntil(end),
			"the certificate of the console ends on "+end.UTC().Format(time.DateOnly))
	}
}
