package host

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// networkTurn returns the name of the host for which h must wait before it tries a new network, or "". One host goes
// first, so that a mistake in the site's configuration disconnects no other. The remaining hosts without a vote follow
// together, and then the voters one at a time, the active controller last.
func networkTurn(tx *store.Tx, h *api.Host, active string) string {
	votes := store.Votes().Scan(tx)
	rank := func(h *api.Host) int {
		voter := slices.ContainsFunc(votes, func(v *api.Member) bool { return v.Host == h.ID })
		return -slices.Index([]bool{h.ID == active, voter || h.Personality.RunsControlPlane(), true}, true)
	}
	const withoutVote = -2
	order := func(a, b *api.Host) int { return cmp.Or(rank(a)-rank(b), strings.Compare(a.Name, b.Name)) }
	hosts := slices.DeleteFunc(slices.Clone(store.Hosts().Scan(tx)), func(o *api.Host) bool {
		return o.Phase != api.InService || tx.Now().Sub(o.LastSeen) > maxTrialSilence
	})
	if len(hosts) > 0 && rank(h) == withoutVote {
		hosts = []*api.Host{slices.MinFunc(hosts, order)}
	}
	for _, other := range hosts {
		c := store.Configs().Peek(tx, other.ID)
		switch earlier := order(other, h) < 0; {
		case other.ID == h.ID || c == nil:
		case other.NetworkTrial && (earlier || rank(other) != withoutVote), earlier && other.Config != c.Revision:
			return other.Name
		}
	}
	return ""
}

// maxTrialSilence is the time after which a silent host is not expected to return from a trial of its network.
const maxTrialSilence = 5 * time.Minute
