package software

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
)

// Controllers says how the controllers of a site are. The zero value is a site that has one.
type Controllers struct {
	Active string          // id of the host
	Votes  map[string]bool // ids of the hosts whose stores vote: whether they keep up
}

// turn decides about a controller whose turn it is. The active one waits for the others; then it hands over to one of
// them and goes last, so that the site can be changed all the time. blocked says for whose vote the update has to wait.
func (c Controllers) turn(
	u *api.Update, h *api.Host, hosts map[string]*api.Host,
) (now bool, successor, blocked string) {
	if blocked = c.needs(h, hosts); blocked != "" {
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
	followers := c.followers(hosts)
	if len(followers) == 0 {
		return true, "", ""
	}
	updated := slices.IndexFunc(followers, func(id string) bool { return hosts[id] != nil && runs(hosts[id], u) })
	return false, followers[max(updated, 0)], "the active controller hands over before it is updated"
}

// needs says for whose vote a host has to wait that votes itself; empty when it may be away.
func (c Controllers) needs(h *api.Host, hosts map[string]*api.Host) string {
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
		"waiting for the store of %s: without it and that of %s the site has no majority", strings.Join(missing, ", "),
		h.Name,
	)
}

// restless says for which other host one has to wait that votes or could: that one may restart at any moment, for
// after an update was aborted it finishes its trial, and an operator may have it roll back or restart. Empty: for none.
func (c Controllers) restless(h *api.Host, hosts map[string]*api.Host) string {
	who, why := "", ""
	for _, other := range hosts {
		role := "controller "
		if !other.Personality.RunsControlPlane() {
			role = "witness "
		}
		busy := other.Software.Updating() || other.Software.Rollback != ""
		matters := other != h && (role == "controller " || c.votes(other.ID)) && other.Availability != api.Offline
		switch name := role + other.Name; {
		case !matters || name < who:
		case busy:
			who, why = name, "still ends an earlier update or rollback"
		case other.Restart != nil:
			who, why = name, "is about to restart or shut down"
		}
	}
	if who == "" {
		return ""
	}
	return "waiting for " + who + ", which " + why
}

// missing returns the voters that would have to keep up before a host may be away; none when it may.
func (c Controllers) missing(host string) (out []string) {
	if len(c.Votes) < 2 || !c.votes(host) {
		return nil
	}
	for id, well := range c.Votes {
		if id != host && !well {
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

// followers returns the voters that could take over, in the order of their ids. A witness cannot.
func (c Controllers) followers(hosts map[string]*api.Host) (out []string) {
	for id, well := range c.Votes {
		if h := hosts[id]; id != c.Active && well && (h == nil || h.Personality.RunsControlPlane()) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}
