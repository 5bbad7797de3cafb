package fence

import (
	"context"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

// List describes the hosts in service, and the forgotten ones that are still fenced, by name.
func (m *Manager) List(tx *store.Tx) (list []api.HostFencing) {
	byPower := settings(tx).ByPower()
	for _, h := range store.Hosts().Scan(tx) {
		if h.Phase == api.InService {
			list = append(list, m.describe(tx, h, byPower))
		}
	}
	for _, f := range store.Fences().Scan(tx) {
		if store.Hosts().Peek(tx, f.Host) == nil {
			list = append(list, m.describe(tx, &api.Host{ID: f.Host, Name: f.Name}, false))
		}
	}
	slices.SortFunc(list, func(a, b api.HostFencing) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func (m *Manager) describe(tx *store.Tx, h *api.Host, byPower bool) api.HostFencing {
	out := api.HostFencing{
		Host: h.ID, Name: h.Name, Guard: store.Guards().Peek(tx, h.ID), Fence: store.Fences().Peek(tx, h.ID),
	}
	if out.Guard != nil && byPower && m.config.BMCs.Usable(tx, h.ID) {
		out.Proofs = append(out.Proofs, api.ProofPower)
	}
	if out.Guard != nil && out.Guard.Unarmed == "" {
		out.Proofs = append(out.Proofs, api.ProofLease)
	}
	if len(out.Proofs) == 0 {
		out.Proofs = append(out.Proofs, api.ProofPerson)
	}
	return out
}

// find returns the host that ref identifies, or a stub of a forgotten one that is still fenced.
func find(tx *store.Tx, ref string) (*api.Host, error) {
	h, err := store.FindHost(tx, ref)
	for _, f := range store.Fences().Scan(tx) {
		if api.NotFound.In(err) && (f.Name == ref || f.Host == ref) {
			return &api.Host{ID: f.Host, Name: f.Name}, nil
		}
	}
	return h, err
}

// Show describes one host.
func (m *Manager) Show(ctx context.Context, ref string) (out *api.HostFencing, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		h, err := find(tx, ref)
		if err == nil {
			out = new(m.describe(tx, h, settings(tx).ByPower()))
		}
		return err
	})
	return out, err
}

// Fence records an operator's proof that a host is off, or an order to obtain a proof.
func (m *Manager) Fence(
	ctx context.Context, by store.Actor, ref string, want *api.FenceRequest,
) (out *api.HostFencing, err error) {
	if want.IsOff == want.Force {
		return nil, api.Invalid.Errorf("cannot fence host %s: set either isOff, if it is powered off, or force", ref)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		found, err := find(tx, ref)
		if err != nil {
			return err
		}
		s := m.read(tx)
		h := s.hosts[found.ID]
		if h == nil {
			h = &host{Host: found, memory: &memory{}}
		}
		check := s.checkSilent
		next := s.confirmed
		action := "fence host"
		if want.Force {
			check = s.checkForce
			next = s.forced
			action = "force fence of host"
		}
		if err := check(h); err != nil {
			return err
		}
		store.Fences().Put(tx, next(h, by.Name))
		tx.Audit(by, action, "host/"+h.ID, "name "+found.Name)
		out = new(m.describe(tx, found, s.config.ByPower()))
		return nil
	})
	return out, err
}

// checkSilent refuses an operator's proof for a host that shows signs of life.
func (s *site) checkSilent(h *host) error {
	receive, _, _ := s.votes(h)
	if slices.Contains(s.voters, h.ID) && s.isFresh(h) {
		receive-- // its own last status
	}
	switch {
	case h.forgotten:
	case h.Phase != api.InService:
		return api.Conflict.Errorf("cannot fence host %s: it is %s, and has no workloads", h.Name, h.Phase)
	case h.guard != nil && receive > 0, h.Availability != api.Offline && (h.guard == nil || !h.guard.Silent):
		return &api.Problem{
			Kind: api.Conflict, Detail: "cannot fence host " + h.Name + ": it still sends heartbeats",
			Hint: "check that you powered off the right machine; to fence it while it runs, use roost host fence " +
				h.Name + " --force",
		}
	case h.fence != nil && h.fence.BootID != h.BootID:
		return api.Busy.Errorf("cannot fence host %s: the fence of its previous boot is ending; retry", h.Name)
	}
	return nil
}

// confirmed returns a host's fence with an operator's proof. The site does not power such a host on.
func (s *site) confirmed(h *host, by string) *api.Fence {
	f := s.fenceOf(h)
	prove(f, api.ProofPerson, strings.TrimPrefix(by, "operator/")+" confirmed that it is off")
	f.By = by
	f.Since = s.date
	f.PowerOff = false
	if h.fence.IsProven() {
		f.State = h.fence.State
	}
	return f
}

// fenceOf returns a copy of a host's fence, or a new one.
func (s *site) fenceOf(h *host) *api.Fence {
	if h.fence != nil {
		return new(*h.fence)
	}
	return &api.Fence{Host: h.ID, Name: h.Name, BootID: h.BootID, ID: s.newID(), Addresses: h.addresses()}
}

// checkForce refuses an operator's order that the site could not complete.
func (s *site) checkForce(h *host) error {
	refuse := func(why, hint string) error {
		return &api.Problem{Kind: api.Conflict, Detail: "cannot fence host " + h.Name + ": " + why, Hint: hint}
	}
	manual := "run roost host restart " + h.Name + ", or power it off and run roost host fence " + h.Name + " --is-off"
	switch {
	case h.fence.IsProven():
		return refuse("it is fenced already", "roost host fence "+h.Name+" shows the progress")
	case h.guard == nil || h.guard.BootID != h.BootID:
		return refuse("it has sent no heartbeats in this boot", manual)
	case s.whyNoProof(h) != "":
		return refuse(s.whyNoProof(h), manual)
	case h.ID == s.active:
		return refuse(s.whyNeeded(h), "run roost site handover first")
	case s.whyNeeded(h) != "":
		return refuse(s.whyNeeded(h), "bring the other voters back first; roost site status shows them")
	}
	return nil
}

const forcedReason = "an operator ordered its fence"

// forced returns a host's fence with an operator's order.
func (s *site) forced(h *host, by string) *api.Fence {
	f := s.fenceOf(h)
	f.State = api.FenceProving
	f.Reason = forcedReason
	f.Forced = true
	f.By = by
	f.Since = s.date
	return f
}
