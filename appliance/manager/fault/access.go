package fault

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
)

const (
	deniedThreshold    = 20 // denied requests within ten minutes that raise an alarm
	maxDeniedAddresses = 10 // addresses that a standby controller reports
)

// access reports client addresses with many denied requests, which may indicate an intrusion attempt.
func (f *collector) access() {
	f.owns(fromAccess, "access-refused-often")
	for address, n := range f.facts.Refused {
		if n >= deniedThreshold {
			f.add(fromAccess, "access-refused-often", "address/"+address, nil,
				fmt.Sprintf("%s was refused %d times within ten minutes", address, n))
		}
	}
}

// RefusedBy returns the same conditions for a standby controller. Its host agent reports them, so their entities are
// below that host.
func (k *Kinds) RefusedBy(controller *api.Host, refused map[string]int) (conditions []api.Condition) {
	for _, address := range slices.Sorted(maps.Keys(refused)) {
		if n := refused[address]; n >= deniedThreshold && len(conditions) < maxDeniedAddresses {
			entity := "host/" + controller.ID + "/address/" + address
			conditions = append(conditions, k.Condition("access-refused-often", entity, nil,
				fmt.Sprintf("%s: %s was refused %d times within ten minutes", controller.Name, address, n)))
		}
	}
	return conditions
}

// console reports an expiring console certificate. The site cannot renew it automatically.
func (f *collector) console() {
	f.conditions[Scope{fromConsole, "site"}] = nil
	if end := *f.facts.Console; !end.IsZero() {
		f.measure(fromConsole, "console-certificate-expiring", "site", nil, f.daysUntil(end),
			"the console certificate expires on "+end.UTC().Format(time.DateOnly))
	}
}
