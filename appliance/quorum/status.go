package quorum

import (
	"context"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Status says who keeps the store, as this controller sees them now. It needs no majority.
func (m *Manager) Status(ctx context.Context) (*api.StoreStatus, error) {
	members := m.config.Store.Members(ctx)
	out := &api.StoreStatus{Members: []api.Vote{}}
	for _, known := range members {
		if known.Leads {
			out.Active = known.Name
		}
	}
	if len(members) == 1 && !m.config.Store.Listens() {
		out.Active = m.config.Host
	}
	out.Fragile, out.Reason = fragile(members)
	if out.Active == "" { // the records cannot be read
		for _, known := range members {
			out.Members = append(out.Members,
				observe(api.Vote{Schema: 1, Host: known.Name, Peer: known.URL}, members, m.config.Now().UTC()))
		}
		return out, nil
	}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, v := range store.Votes().List(tx) {
			out.Members = append(out.Members, observe(*v, members, tx.Now()))
		}
		return nil
	})
	return out, err
}

// Missing names the controllers whose votes do not answer this one. It needs no majority.
func (m *Manager) Missing(ctx context.Context) (names []string, err error) {
	members := m.config.Store.Members(ctx)
	err = m.config.Store.Recall(ctx, func(tx *store.Tx) error {
		for _, known := range members {
			if known.Learner || known.Answers {
				continue
			}
			name := known.URL
			if h := store.Hosts().Get(tx, known.Name); h != nil {
				name = h.Name
			}
			names = append(names, name)
		}
		return nil
	})
	return names, err
}

// fragile reports whether the loss of one more voter stops all changes, and why.
func fragile(members []store.Member) (bool, string) {
	voters, answer, follow := 0, 0, 0
	for _, known := range members {
		switch {
		case known.Learner:
			follow++
		case known.Answers:
			voters, answer = voters+1, answer+1
		default:
			voters++
		}
	}
	need := voters/2 + 1
	switch {
	case answer < need:
		return true, fmt.Sprintf("only %d of %d votes answer: nothing can be changed until %d do", answer, voters, need)
	case answer > need:
		return false, ""
	case voters == 1 && follow > 0:
		return true, "one controller votes and the other follows: three are needed to go on without any one of them, " +
			"or a witness beside these two, such as a worker with vote: true in roost host config"
	case voters == 1:
		return true, "the site has one controller"
	}
	return true, fmt.Sprintf("%d of %d votes answer, and all of them are needed", answer, voters)
}
