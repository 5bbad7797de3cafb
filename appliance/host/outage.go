package host

import (
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
)

// silence is a host that stopped reporting, and the time of its last report.
type silence struct {
	host string
	last time.Time
}

// outage is a number of hosts that fell silent together.
type outage struct {
	hosts map[string]bool
	since time.Time // of the first
}

// findOutage returns the largest group of hosts that fell silent within limit. It is nil unless these are three or
// more, and more than half of all hosts: then the network between them and the controller has most likely failed.
func findOutage(silent []silence, all int, limit time.Duration) *outage {
	slices.SortFunc(silent, func(a, b silence) int { return a.last.Compare(b.last) })
	first, count := 0, 0
	for start, end := 0, 0; end < len(silent); end++ {
		for silent[end].last.Sub(silent[start].last) > limit {
			start++
		}
		if n := end - start + 1; n > count {
			first, count = start, n
		}
	}
	if count < 3 || 2*count <= all {
		return nil
	}
	out := &outage{hosts: map[string]bool{}, since: silent[first].last}
	for _, s := range silent[first : first+count] {
		out.hosts[s.host] = true
	}
	return out
}

// reason returns why each of the hosts is offline; age is how long ago the first fell silent.
func (o *outage) reason(now time.Time, age time.Duration) string {
	n := len(o.hosts)
	return fmt.Sprintf("silent with %d others since %s: a network fault is more likely than %d broken hosts",
		n-1, now.Add(-age).UTC().Format(time.RFC3339), n)
}

// isExpected reports whether a host is silent because somebody asked for it, or because it is changing its release.
func isExpected(h *api.Host) bool {
	return h.Phase != api.InService || h.Restart != nil || h.Software.Switching()
}
