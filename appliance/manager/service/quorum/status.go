package quorum

import (
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Status returns this controller's current view of the cluster's members. It needs no quorum.
func (m *Manager) Status(ctx context.Context) (*api.StoreStatus, error) {
	members := m.recordChanges(ctx, m.config.Store.Members(ctx))
	out := &api.StoreStatus{Members: []api.Member{}}
	for _, member := range members {
		if member.IsLeader {
			out.Active = member.Name
		}
	}
	if len(members) == 1 && !m.config.Store.Listens() {
		out.Active = m.config.Host
	}
	out.Fragile, out.Reason = fragile(members, false)
	if out.Active == "" { // without a leader, the records cannot be read
		for _, member := range members {
			out.Members = append(out.Members,
				observe(api.Member{Schema: 1, Host: member.Name, Peer: member.URL}, members, m.config.Now().UTC()))
		}
		return out, nil
	}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, v := range store.Votes().List(tx) {
			out.Members = append(out.Members, observe(*v, members, tx.Now()))
		}
		return nil
	})
	if slices.ContainsFunc(out.Members, func(v api.Member) bool { return v.Witness }) {
		out.Fragile, out.Reason = fragile(members, true)
	}
	return out, err
}

// recordTimeout limits the wait of a status for other probes, each of which takes a second while a member is down.
const recordTimeout = 2 * time.Second

// recordChanges updates the records if a member has failed or returned since, and returns the latest probe. Requests
// that endanger the quorum are checked against the records, and operators go by the status, so it must not be ahead of
// them. If they cannot be updated, the status is still needed; Ensure reports why.
func (m *Manager) recordChanges(ctx context.Context, members []store.Member) []store.Member {
	writable := m.config.Store.IsLeader() && !m.config.Store.Stale(ctx) && hasQuorum(members)
	if len(members) < 2 || !writable || !m.outdated(ctx, members) {
		return members
	}
	select {
	case m.probing <- struct{}{}:
		defer func() { <-m.probing }()
	case <-time.After(recordTimeout):
		return members
	case <-ctx.Done():
		return members
	}
	if m.outdated(ctx, members) { // unless the probe that held the lock has recorded it
		if latest, _, err := m.probe(ctx); err == nil {
			return latest
		}
	}
	return members
}

// outdated reports whether the records disagree with a probe on which members are reachable.
func (m *Manager) outdated(ctx context.Context, members []store.Member) (differs bool) {
	err := m.config.Store.LocalView(ctx, func(tx *store.Tx) error {
		differs = slices.ContainsFunc(store.Votes().Scan(tx), func(v *api.Member) bool {
			return v.UnreachableSince.IsZero() != observe(*v, members, tx.Now()).UnreachableSince.IsZero()
		})
		return nil
	})
	return err == nil && differs
}

// Missing returns the names of the voters that this controller cannot reach. It needs no quorum.
func (m *Manager) Missing(ctx context.Context) (names []string, err error) {
	members := m.config.Store.Members(ctx)
	err = m.config.Store.LocalView(ctx, func(tx *store.Tx) error {
		for _, member := range members {
			if member.Learner || member.Reachable {
				continue
			}
			name := member.URL
			if h := store.Hosts().Get(tx, member.Name); h != nil {
				name = h.Name
			}
			names = append(names, name)
		}
		return nil
	})
	return names, err
}

// fragile reports whether the loss of one more voter would break quorum, and why.
func fragile(members []store.Member, hasWitness bool) (bool, string) {
	voters := 0
	reachable := 0
	learners := 0
	for _, member := range members {
		switch {
		case member.Learner:
			learners++
		case member.Reachable:
			voters++
			reachable++
		default:
			voters++
		}
	}
	need := voters/2 + 1
	switch {
	case reachable < need:
		return true, fmt.Sprintf("only %d of %d voters reachable: no quorum, nothing can be changed until %d are",
			reachable, voters, need)
	case reachable > need:
		return false, ""
	case voters == 1 && learners > 1:
		return true, fmt.Sprintf("one controller votes, and the promotion of %d learners is pending until they are "+
			"reachable, have caught up, and have confirmed their networks", learners)
	case voters == 1 && learners == 1 && hasWitness:
		return true, "one controller votes, and the other is a learner until the witness has joined"
	case voters == 1 && learners == 1:
		return true, "one controller votes and the other is a learner: tolerating the loss of either takes three, " +
			"or a witness beside these two, such as a worker with vote: true in roost host config"
	case voters == 1:
		return true, "the site has one controller"
	}
	return true, fmt.Sprintf("%d of %d voters reachable, and all of them are needed", reachable, voters)
}
