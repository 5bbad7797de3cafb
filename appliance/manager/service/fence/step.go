package fence

import (
	"cmp"
	"slices"
	"time"

	"roost/appliance/api"
)

// Times of silence after which the site acts.
const (
	powerAfter    = 10 * time.Second
	revokeAfter   = 24 * time.Second // a host that returns earlier loses nothing
	heldAfter     = time.Minute      // without a proof, an operator is needed
	expectedAfter = 10 * time.Minute // a restart or a network trial has failed
	resetAfter    = 10 * time.Minute // for a host without workloads
	blockedDelay  = time.Minute      // added if its heartbeats had not been arriving, so that a daemon can restart
)

const (
	probation = 2 * time.Minute
	maxFences = 3 // in 24 hours; then the host returns locked
)

// step returns the next records of a host. Either may be nil.
func (s *site) step(h *host) (*api.Guard, *api.Fence) {
	g := s.nextGuard(h)
	var f *api.Fence
	if h.fence.IsProven() {
		f = afterProof(h, *h.fence)
	} else {
		f = s.towardProof(h, g)
	}
	if f != nil && (h.fence == nil || h.fence.State != f.State) {
		f.Since = s.date
	}
	switch {
	case g == nil:
	case f.IsCleared() && !h.fence.IsCleared():
		old := func(t time.Time) bool { return s.date.Sub(t) > 24*time.Hour }
		g.Fenced = append(slices.DeleteFunc(slices.Clone(g.Fenced), old), s.date)
	case f == nil && h.fence.IsProven():
		g.Probation = s.date.Add(probation)
	case f == nil && g.Silent && s.silence(h) >= resetAfter && h.isIdle():
		g.Reset = true
	}
	return g, f
}

// isIdle reports whether a reset would interrupt neither a workload nor a technician.
func (h *host) isIdle() bool {
	return h.bmc && !h.poweredOff && h.Lock == nil && h.Stop != nil && len(h.Stop.Workloads) == 0
}

// towardProof advances the fence of a host that may still be working.
func (s *site) towardProof(h *host, g *api.Guard) *api.Fence {
	f := &api.Fence{Host: h.ID, Name: h.Name, BootID: h.BootID}
	if h.fence != nil {
		*f = *h.fence
	}
	power := h.power.of(f)
	switch {
	case power.off:
		return prove(f, api.ProofPower, "its BMC reported it as powered off")
	case g != nil && g.Silent && g.Guarded && g.BootID == f.BootID:
	case power.busy:
		return f
	default:
		return nil
	}
	if f.ID == "" {
		f.ID, f.Addresses = s.newID(), h.addresses()
	}
	silence := s.silence(h)
	if g.Expected {
		silence -= expectedAfter
	} else if len(g.Paths) > 0 && !slices.ContainsFunc(g.Paths, func(p api.Path) bool { return p.Up }) {
		silence -= blockedDelay
	}
	byLease := g.IsArmed() && s.config.ByLease()
	f.PowerOff = f.PowerOff || h.bmc && silence >= powerAfter
	f.Revoked = f.Revoked || byLease && silence >= revokeAfter
	switch {
	case s.braked:
		f.State, f.Reason = api.FenceHeld, "half of the hosts or more are silent, which indicates a network failure"
	case byLease && s.hasExpired(f, g.Lease):
		return prove(f, api.ProofLease, "its lease expired")
	case silence < powerAfter && g.Expected:
		f.State, f.Reason = api.FenceSuspect, "it was restarting or changing its network, and has 10 minutes to return"
	case !h.bmc && !byLease && silence >= powerAfter, silence >= heldAfter:
		f.State, f.Reason = api.FenceHeld, cmp.Or(power.failure, s.whyNoPower())+", and "+
			cmp.Or(g.Unarmed, "the voters cannot confirm the expiry of a lease")
	case f.PowerOff || f.Revoked:
		f.State, f.Reason = api.FenceProving, "it sends no heartbeats"
	default:
		f.State, f.Reason = api.FenceSuspect, "it sends no heartbeats"
	}
	return f
}

func (s *site) whyNoPower() string {
	if !s.config.ByPower() {
		return "fencing by power is turned off"
	}
	return "it has no usable BMC"
}

// hasExpired reports whether a majority of a lease's voters have enforced its revocation for long enough.
func (s *site) hasExpired(f *api.Fence, lease *api.Lease) bool {
	expired := 0
	for _, id := range lease.Voters {
		if v := s.hosts[id]; v != nil && v.last.Status.Voter != nil &&
			slices.Contains(v.last.Status.Voter.Expired, f.ID) {
			expired++
		}
	}
	return expired > len(lease.Voters)/2
}

func prove(f *api.Fence, proof api.Proof, reason string) *api.Fence {
	f.State, f.Proof, f.Reason, f.Revoked = api.FenceProven, proof, reason, true
	return f
}

// afterProof advances a proven fence until the host has returned.
func afterProof(h *host, f api.Fence) *api.Fence {
	power, restarted := h.power.of(&f), !h.forgotten && h.BootID != f.BootID
	if power.on || !power.busy && (h.forgotten || h.poweredOff || restarted && h.LastSeen.After(power.ended)) {
		f.PowerOff = false
	}
	switch {
	case f.State == api.FenceReturning:
		if h.undone && !f.PowerOff {
			return nil
		}
	case restarted || h.forgotten && f.Proof != api.ProofLease: // a frozen host still has dirty pages
		f.State = api.FenceReturning
	case h.applied:
		f.State = api.FenceCleared
	}
	return &f
}
