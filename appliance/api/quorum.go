package api

import (
	"fmt"
	"slices"
	"strings"
)

// QuorumRisk returns why the site would lose its quorum without this host, or "" if it would not. A voter counts only
// while its store is reachable and no restart of its host is pending. The only voter of a site is not reported as a
// risk, because waiting would not help.
func (h *Host) QuorumRisk(hosts []*Host, votes []*Member) string {
	voters := 0
	needed := false
	var missing []string
	for _, v := range votes {
		if v.State != Voter {
			continue
		}
		voters++
		if v.Host == h.ID {
			needed = v.UnreachableSince.IsZero()
			continue
		}
		other := &Host{Name: v.Name, HostStatus: HostStatus{Availability: Offline}} // forgotten, but still a member
		if i := slices.IndexFunc(hosts, func(o *Host) bool { return o.ID == v.Host }); i >= 0 {
			other = hosts[i]
		}
		if why := other.unavailableVoter(v); why != "" {
			missing = append(missing, other.Name+" "+why)
		}
	}
	left := voters - 1 - len(missing)
	if !needed || voters == 1 || left > voters/2 {
		return ""
	}
	risk := fmt.Sprintf("the site would lose its quorum: only %d of %d voters would be left", left, voters)
	if len(missing) > 0 {
		risk += " (" + strings.Join(missing, ", ") + ")"
	}
	return risk
}

func (h *Host) unavailableVoter(v *Member) string {
	switch {
	case h.Restart != nil && h.Restart.Off:
		return "is shut down"
	case h.Availability == Offline:
		return "is offline"
	case h.Restart != nil:
		return "is restarting"
	case h.Software.Rollback != "":
		return "is rolling back"
	case h.Software.Updating():
		return "is being updated"
	case !v.UnreachableSince.IsZero():
		return "has an unreachable store"
	}
	return ""
}

// CheckQuorum refuses a request that interrupts this host while there is a [Host.QuorumRisk].
func (h *Host) CheckQuorum(verb string, hosts []*Host, votes []*Member) error {
	risk := h.QuorumRisk(hosts, votes)
	if risk == "" {
		return nil
	}
	return &Problem{
		Kind: Conflict, Detail: "cannot " + verb + " host " + h.Name + ": " + risk,
		Hint: "bring the other voters back, until roost host list shows them as available, and roost site status " +
			"no longer as unreachable; --force overrides this",
	}
}
