package software

import (
	"fmt"
	"slices"

	"roost/appliance/api"
)

// copiesKind is the alarm kind that messages name as the override of Ceph's refusal to stop a host.
const copiesKind = "ceph-copies-missing"

// disrupts reports whether an operator has accepted that the update makes data unavailable.
func disrupts(u *api.Update) bool {
	return slices.ContainsFunc(u.Despite, func(kind string) bool {
		return kind == copiesKind || kind == "ceph-monitor-down" || kind == "ceph-stopped"
	})
}

// isBlocked reports whether a host is up and refuses to restart.
func isBlocked(h *api.Host) bool {
	return h.Availability != api.Offline && h.Stop != nil && len(h.Stop.Blockers) > 0
}

// dataBlocker returns what keeps a host with data or VMs from starting its update. Such hosts go one at a time,
// regardless of the update's parallelism, and each only after Ceph has recovered from the previous one.
func dataBlocker(u *api.Update, h *api.Host, hosts map[string]*api.Host) blocker {
	if !h.TakesTurns() {
		return blocker{}
	}
	for _, hu := range u.Hosts { // includes those that this step has just started
		if other := hosts[hu.Host]; hu.State == running && other != nil && other.TakesTurns() {
			return blocker{reason: h.Peers() + " are updated one at a time"}
		}
	}
	var others []*api.Host
	for _, other := range hosts {
		if !leavesBehind(u.Despite, other) {
			others = append(others, other)
		}
	}
	if why := h.TurnBlocker(others); why != "" {
		return blocker{reason: why}
	}
	if isBlocked(h) && !disrupts(u) {
		reason := fmt.Sprintf("waiting to update host %s: %s; or accept an outage", h.Name, h.Stop.Blockers[0])
		return blockedByAlarm(reason, copiesKind)
	}
	return blocker{}
}
