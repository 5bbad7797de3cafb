package control

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/control/member"
	"roost/appliance/store"
)

// handover performs a switchover to another controller, or only checks whether one is possible.
func (c *Control) handover(ctx context.Context, by store.Actor, want *api.Handover) (*api.Handover, error) {
	out := &api.Handover{Check: want.Check}
	id := ""
	err := c.store.View(ctx, func(tx *store.Tx) error {
		if own := store.Hosts().Get(tx, c.config.Self.ID); own != nil {
			out.From = own.Name
		}
		if want.Host == "" {
			return nil
		}
		h, err := store.FindHost(tx, want.Host)
		if err == nil {
			id = h.ID
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	next, err := c.store.Successor(ctx, id)
	if err != nil {
		return nil, err
	}
	_, err = c.store.Update(ctx, func(tx *store.Tx) error {
		out.Host = next.Name
		if h := store.Hosts().Get(tx, next.Name); h != nil {
			out.Host = h.Name
		}
		if !want.Check && !next.Self {
			tx.Audit(by, "hand over site", "host/"+next.Name, "from "+out.From)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	out.URL = member.APIURL(next.URL)
	if want.Check || next.Self {
		return out, nil
	}
	return out, c.store.Handover(ctx, next.Name)
}

// removable returns an error if removing a host would break quorum.
func (c *core) removable(ctx context.Context, host string) error {
	members := c.store.Members(ctx)
	return c.store.View(ctx, func(tx *store.Tx) error { return checkRemoval(host, members, store.Hosts().Scan(tx)) })
}

// checkRemoval refuses to remove a voter if the others have no quorum now, or will lose it to a pending restart.
func checkRemoval(host string, members []store.Member, hosts []*api.Host) error {
	at := slices.IndexFunc(members, func(m store.Member) bool { return m.Name == host && !m.Learner })
	if at < 0 {
		return nil
	}
	voters := 0
	reachable := 0
	staying := 0
	for _, m := range members {
		if m.Learner || m.Name == host {
			continue
		}
		voters++
		if !m.Reachable {
			continue
		}
		reachable++
		if !slices.ContainsFunc(hosts, func(h *api.Host) bool {
			return h.ID == m.Name && (h.Restart != nil || h.Software.Rollback != "" || h.Software.Updating())
		}) {
			staying++
		}
	}
	switch {
	// an unreachable voter does not help with quorum anyway
	case 2*staying > voters || 2*reachable > voters && !members[at].Reachable:
		return nil
	case 2*reachable > voters:
		return api.Conflict.Errorf("cannot remove this host while another voter restarts or is updated; try again afterwards")
	}
	return &api.Problem{
		Kind:   api.Conflict,
		Detail: "cannot remove this host: the remaining voters would have no quorum, and nothing could be changed",
		Hint:   "bring the unreachable voters back, or remove them first; roost site status shows them",
	}
}
