package control

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/control/member"
	"roost/appliance/store"
)

// handover makes another controller the active one, or says whether it could.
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

// removable returns why the site cannot do without the vote of a host; nil when it can.
func (c *Control) removable(ctx context.Context, host string) error {
	members := c.store.Members(ctx)
	return c.store.View(ctx, func(tx *store.Tx) error { return checkRemoval(host, members, store.Hosts().Scan(tx)) })
}

// checkRemoval refuses to remove a voter if the others have no quorum now, or will lose it to a pending restart.
func checkRemoval(host string, members []store.Member, hosts []*api.Host) error {
	at := slices.IndexFunc(members, func(m store.Member) bool { return m.Name == host && !m.Learner })
	if at < 0 {
		return nil
	}
	voters, well, staying := 0, 0, 0
	for _, m := range members {
		if m.Learner || m.Name == host {
			continue
		}
		if voters++; !m.Answers {
			continue
		}
		well++
		if !slices.ContainsFunc(hosts, func(h *api.Host) bool {
			return h.ID == m.Name && (h.Restart != nil || h.Software.Rollback != "" || h.Software.Updating())
		}) {
			staying++
		}
	}
	switch {
	case 2*staying > voters || 2*well > voters && !members[at].Answers: // a dead voter helps no quorum
		return nil
	case 2*well > voters:
		return api.Conflict.Errorf("cannot remove this host while another voter restarts or is updated; try again afterwards")
	}
	return &api.Problem{
		Kind:   api.Conflict,
		Detail: "cannot remove this host: without its vote most of the others would not answer, and nothing could be changed",
		Hint:   "bring the silent ones back, or remove those first; roost site status shows them",
	}
}
