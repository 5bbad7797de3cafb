package host

import (
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// maxTrialSilence is the time after which a silent host is not expected to return from a trial of its network.
const maxTrialSilence = 5 * time.Minute

// networkTurns orders the trials of a new network. One of the hosts with the same section goes first, so that a mistake
// disconnects no other. The remaining hosts without a vote follow together, and then the voters one at a time, the
// active controller last.
type networkTurns struct {
	mu       sync.Mutex // guards the fields below
	built    time.Time
	revision int64    // revision of the store at that time
	order    []string // IDs of the hosts in service; cached like [ring]
}

func mayVote(tx *store.Tx, h *api.Host) bool {
	return h.Personality.RunsControlPlane() || h.Personality.IsWitness(store.Configs().Peek(tx, h.ID))
}

// hosts returns the order for the trials of c. It includes every host that was in service when c was written.
func (t *networkTurns) hosts(tx *store.Tx, c *spec.Config, active string, now time.Time) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.revision >= c.Revision && now.Sub(t.built) < ringRefresh {
		return t.order
	}
	var others, voters []string
	byName := func(a, b *api.Host) int { return strings.Compare(a.Name, b.Name) }
	for _, h := range slices.SortedFunc(slices.Values(store.Hosts().Scan(tx)), byName) {
		switch {
		case h.ID == active || h.Phase != api.InService || tx.Now().Sub(h.LastSeen) > maxTrialSilence:
		case mayVote(tx, h):
			voters = append(voters, h.ID)
		default:
			others = append(others, h.ID)
		}
	}
	t.built = now
	t.revision = tx.Revision()
	t.order = slices.Concat(others, voters, []string{active})
	return t.order
}

// networkBlocker returns the name of the host for which h must wait before it tries the network of c, or "".
func networkBlocker(tx *store.Tx, order []string, h *api.Host, c *spec.Config) string {
	if other := storageBlocker(tx, order, h, c); other != "" {
		return other
	}
	voter := mayVote(tx, h)
	earlier := true
	for _, id := range order {
		other := store.Hosts().Peek(tx, id)
		theirs := store.Configs().Peek(tx, id)
		switch {
		case id == h.ID && !voter:
			return ""
		case id == h.ID:
			earlier = false
		case other == nil || theirs == nil || !voter && !reflect.DeepEqual(theirs.Network, c.Network):
		case other.NetworkTrial || earlier && other.Config != theirs.Revision:
			return other.Name
		case !voter:
			return ""
		default: // a voter that its trial has cut off cannot report it
			if vote := store.Votes().Peek(tx, id); vote != nil && !vote.UnreachableSince.IsZero() {
				return other.Name
			}
		}
	}
	return ""
}

// storageBlocker makes hosts whose OSDs get a new address, as in place of a lease, go one at a time. It returns the
// name of an earlier host whose OSDs have not arrived, or "".
func storageBlocker(tx *store.Tx, order []string, h *api.Host, c *spec.Config) string {
	address, found := c.RoleAddress(spec.RoleStorage)
	if !found || !h.StoresData() || slices.Contains(h.Addresses, address.String()) {
		return ""
	}
	for _, id := range order {
		if id == h.ID {
			break
		}
		other := store.Hosts().Peek(tx, id)
		theirs := store.Configs().Peek(tx, id)
		if _, found := theirs.RoleAddress(spec.RoleStorage); found && other != nil && other.StoresData() &&
			(other.NetworkTrial || other.Config != theirs.Revision || other.Bound[spec.RoleStorage] == "") {
			return other.Name
		}
	}
	return ""
}
