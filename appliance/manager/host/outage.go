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

// outage is a group of hosts that stopped reporting together.
type outage struct {
	hosts map[string]bool
	since time.Time // last report of the first host
}

// findOutage returns the largest group of hosts that stopped reporting within limit of each other. It returns nil
// unless they are at least three and more than half of all hosts, in which case a network fault is the likely cause.
func findOutage(silent []silence, all int, limit time.Duration) *outage {
	slices.SortFunc(silent, func(a, b silence) int { return a.last.Compare(b.last) })
	first := 0
	count := 0
	for start, end := 0, 0; end < len(silent); end++ {
		for silent[end].last.Sub(silent[start].last) > limit {
			start++
		}
		if n := end - start + 1; n > count {
			first = start
			count = n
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

// reason returns the reason for each host of the outage; age is the time since it began.
func (o *outage) reason(now time.Time, age time.Duration) string {
	n := len(o.hosts)
	return fmt.Sprintf("silent with %d others since %s: a network fault is more likely than %d broken hosts",
		n-1, now.Add(-age).UTC().Format(time.RFC3339), n)
}

// isExpected reports whether a host is expected not to report: it is not in service, or is restarting on request or
// for an update.
func isExpected(h *api.Host) bool {
	return h.Phase != api.InService || h.Restart != nil || h.Software.Switching()
}
