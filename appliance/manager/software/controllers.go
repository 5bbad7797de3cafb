package software

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
)

// Controllers is the state of a site's controllers. The zero value is a single-controller site.
type Controllers struct {
	Active string          // host ID of the active controller
	Votes  map[string]bool // by host ID of each voter, whether it is healthy and caught up
}

// turn decides whether a controller may be updated now. The active controller goes last, after a switchover to
// successor, so that the site stays writable throughout. blocked is the reason for waiting, if any.
func (c Controllers) turn(
	u *api.Update, h *api.Host, hosts map[string]*api.Host,
) (now bool, successor, blocked string) {
	blocked = c.quorumBlocker(h, hosts)
	if blocked != "" {
		return false, "", blocked
	}
	if h.ID != c.Active {
		return true, "", ""
	}
	for _, hu := range u.Hosts {
		if other := hosts[hu.Host]; other != nil && other != h && other.Personality.RunsControlPlane() &&
			hu.State == waiting {
			return false, "", ""
		}
	}
	successors := c.successors(hosts)
	if len(successors) == 0 {
		return true, "", ""
	}
	updated := slices.IndexFunc(successors, func(id string) bool { return hosts[id] != nil && runs(hosts[id], u) })
	return false, successors[max(updated, 0)], "the active controller hands over before it is updated"
}

// quorumBlocker returns why a voter must wait to preserve quorum, or "" if it may go down.
func (c Controllers) quorumBlocker(h *api.Host, hosts map[string]*api.Host) string {
	missing := c.missing(h.ID)
	if len(missing) == 0 {
		return ""
	}
	for i, id := range missing {
		if other := hosts[id]; other != nil {
			missing[i] = other.Name
		}
	}
	return fmt.Sprintf(
		"waiting for the store of %s: without it and that of %s the site has no quorum", strings.Join(missing, ", "),
		h.Name,
	)
}

// restartBlocker returns why h must wait for another controller or voter that may restart at any moment, or "". Such a
// host may be finishing its trial after an aborted update, or have a pending rollback or restart.
func (c Controllers) restartBlocker(h *api.Host, hosts map[string]*api.Host) string {
	blocker := ""
	why := ""
	for _, other := range hosts {
		role := "controller "
		if !other.Personality.RunsControlPlane() {
			role = "witness "
		}
		busy := other.Software.Updating() || other.Software.Rollback != ""
		matters := other != h && (role == "controller " || c.votes(other.ID)) && other.Availability != api.Offline
		switch name := role + other.Name; {
		case !matters || name < blocker:
		case busy:
			blocker = name
			why = "is still finishing an earlier update or rollback"
		case other.Restart != nil:
			blocker = name
			why = "is about to restart or shut down"
		}
	}
	if blocker == "" {
		return ""
	}
	return "waiting for " + blocker + ", which " + why
}

// missing returns the unhealthy voters that must recover before a host may go down. It is empty if quorum is safe.
func (c Controllers) missing(host string) (out []string) {
	if len(c.Votes) < 2 || !c.votes(host) {
		return nil
	}
	for id, healthy := range c.Votes {
		if id != host && !healthy {
			out = append(out, id)
		}
	}
	if 2*(len(c.Votes)-1-len(out)) > len(c.Votes) {
		return nil
	}
	slices.Sort(out)
	return out
}

func (c Controllers) votes(host string) bool {
	_, votes := c.Votes[host]
	return votes
}

// successors returns the sorted IDs of the healthy voters that could become active. A witness cannot.
func (c Controllers) successors(hosts map[string]*api.Host) (out []string) {
	for id, healthy := range c.Votes {
		if h := hosts[id]; id != c.Active && healthy && (h == nil || h.Personality.RunsControlPlane()) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}
