package fence

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
)

// Times of silence after which the site acts.
const (
	revokeAfter  = 24 * time.Second // minimum delay; a host that returns earlier loses nothing
	heldAfter    = 50 * time.Second // beyond the tolerated silence; without a proof, an operator is needed
	blockedDelay = time.Minute      // added if its heartbeats had not been arriving, so that a daemon can restart
)

const (
	probation = 2 * time.Minute
	maxFences = 3 // fences in 24 hours; then the host returns locked
	// forceTimeout ends an operator's order, so that a BMC that recovers hours later does not carry it out.
	forceTimeout = 5 * time.Minute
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
	if g != nil && f.IsProven() && !h.fence.IsProven() {
		g.FencedFor = g.Failed
	}
	switch {
	case g == nil:
	case f.IsCleared() && !h.fence.IsCleared() && (!g.Silent || !s.mayBeBooting(h)):
		old := func(t time.Time) bool { return s.date.Sub(t) > 24*time.Hour }
		g.Fenced = append(slices.DeleteFunc(slices.Clone(g.Fenced), old), s.date)
	case f == nil && h.fence.IsProven():
		g.Probation = s.date.Add(probation)
	case f == nil && g.Silent && s.silence(h) >= s.config.BootLimit() && !s.mayBeBooting(h) && h.isIdle():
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
	if f.Forced && s.date.Sub(f.Since).Abs() >= forceTimeout {
		f.Forced = false
		f.By = ""
	}
	switch power := h.power.of(f); {
	case power.off:
		return prove(f, api.ProofPower, withCause(g, "its BMC reported it as powered off"))
	case g != nil && g.BootID == f.BootID && (g.Silent && g.Guarded || f.Forced || s.isPartialDue(h)):
	case power.busy:
		return f
	default:
		return nil
	}
	if f.ID == "" {
		f.ID = s.newID()
		f.Addresses = h.addresses()
	}
	immediate := f.Forced || !g.Silent
	f.PowerOff = f.PowerOff || s.mayPowerOff(h, g, f)
	f.Revoked = f.Revoked ||
		s.hasLease(g) && (immediate || s.unexcused(h, g) >= max(revokeAfter, s.config.SilenceLimit()))
	if s.hasLease(g) && (immediate || !s.braked) && s.hasExpired(f, g.Lease) {
		return prove(f, api.ProofLease, withCause(g, "its lease expired"))
	}
	f.State, f.Reason = s.progress(h, g, f)
	return f
}

// withCause adds a host's partial failure, if it has one, to a text.
func withCause(g *api.Guard, text string) string {
	if g == nil || g.Failed == "" {
		return text
	}
	return g.Failed.Failure() + "; " + text
}

func (s *site) hasLease(g *api.Guard) bool { return g.IsArmed() && s.config.ByLease() }

// progress returns the state of a fence without a proof, and the reason for it.
func (s *site) progress(h *host, g *api.Guard, f *api.Fence) (api.State, string) {
	overdue := s.unexcused(h, g) - s.config.SilenceLimit()
	failure := h.power.of(f).failure
	noLease := ", and " + cmp.Or(g.Unarmed, "the voters cannot confirm the expiry of a lease")
	switch {
	case f.Forced:
		return api.FenceProving, cmp.Or(failure, forcedReason)
	case !g.Silent && failure != "" && !f.Revoked:
		return api.FenceHeld, withCause(g, failure+noLease)
	case !g.Silent:
		return api.FenceProving, g.Failed.Failure()
	case s.braked:
		return api.FenceHeld, stormReason
	case overdue < 0 && g.Expected:
		return api.FenceSuspect, fmt.Sprintf(
			"it was restarting or changing its network, and has %.0f minutes to return", s.config.BootLimit().Minutes())
	case overdue >= heldAfter && h.bmc && s.mayBeBooting(h):
		return api.FenceHeld, "it may still be booting after a power cut (fencing.bootTime)" + noLease
	case overdue >= heldAfter && (!s.mayPowerOff(h, g, f) || failure != ""), overdue >= 0 && !h.bmc && !s.hasLease(g):
		return api.FenceHeld, cmp.Or(failure, s.whyNoPower()) + noLease
	case f.PowerOff || f.Revoked:
		return api.FenceProving, "it sends no heartbeats"
	}
	return api.FenceSuspect, "it sends no heartbeats"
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
	f.State = api.FenceProven
	f.Proof = proof
	f.Reason = reason
	f.Revoked = true
	return f
}

// afterProof advances a proven fence until the host has returned.
func afterProof(h *host, f api.Fence) *api.Fence {
	power := h.power.of(&f)
	restarted := !h.forgotten && h.BootID != f.BootID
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
