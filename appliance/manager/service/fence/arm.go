package fence

import (
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
)

const (
	frozenNotice = 10 * time.Minute // time for which a freeze is an alarm

	relapseTime = 10 * time.Minute // a witness that falls silent again within this time has an unstable link
	stableTime  = time.Minute      // time for which such a link must work before hosts are armed again
)

// nextGuard returns a host's guard record, or nil if it has none. It never returns the stored one.
func (s *site) nextGuard(h *host) *api.Guard {
	if !runsGuard(h.Host) {
		return nil
	}
	g := api.Guard{Host: h.ID, BootID: h.BootID}
	if h.guard != nil && h.guard.BootID == h.BootID {
		g = *h.guard
	} else if h.guard != nil {
		g.Fenced = h.guard.Fenced
		g.FencedFor = h.guard.FencedFor
		g.Probation = h.guard.Probation
	}
	if s.date.Sub(g.Frozen).Abs() > frozenNotice {
		g.Frozen = time.Time{}
	}
	g.Silent = !h.silent.IsZero()
	g.Guarded = g.Guarded || h.services
	g.Down = g.Silent && (g.Down || s.silence(h) >= downAfter)
	if s.isImpaired(h) {
		g.Failed = h.partial.part
	} else if h.partial.part == "" && (g.Silent && h.fence == nil || s.hasRecovered(h)) {
		g.Failed = ""
	}
	if h.Reinstalling(s.date) { // its successor gets its addresses
		g.Guarded = false
	}
	if h.Restart != nil && h.Restart.Site { // set with a report, and the host may power off before its next request
		g.Expected = true
	}
	if g.Silent || !s.isFresh(h) || h.fence != nil && h.fence.BootID == h.BootID {
		h.changing = time.Time{}
		return &g
	}
	status := &h.last.Status
	g.Paths = status.Paths
	if status.Freezes > g.Freezes {
		g.Freezes = status.Freezes
		g.Frozen = s.date
	}
	s.arm(h, &g)
	return &g
}

// arm arms or disarms a host that is not silent.
func (s *site) arm(h *host, g *api.Guard) {
	status := &h.last.Status
	guarded := h.services || status.Pods && h.podsMove
	expected := h.isExpected()
	code, blocker := s.leaseBlocker(h)
	disarms := g.Lease != nil && (!guarded || blocker != "" || !slices.Equal(g.Lease.Voters, s.voters))
	// The reason may be the host's own failure, so it first has to send another request.
	if disarms || expected && !g.Expected {
		if h.changing.IsZero() {
			h.changing = s.now
		}
		if !h.last.At.After(h.changing) {
			return
		}
	}
	h.changing = time.Time{}
	g.Guarded = guarded
	g.Expected = expected
	g.Unarmed = blocker
	g.UnarmedCode = code
	switch {
	case disarms:
		g.Lease = nil
	case g.Lease == nil && guarded && blocker == "":
		g.Lease = &api.Lease{ID: s.newID(), Voters: s.voters}
	case g.Lease != nil && status.Lease != nil && status.Lease.ID == g.Lease.ID:
		g.Lease = &api.Lease{ID: g.Lease.ID, Voters: g.Lease.Voters, WatchdogSeconds: status.Lease.WatchdogSeconds}
	}
}

// isExpected reports whether a restart or a network trial may interrupt the host's heartbeats.
func (h *host) isExpected() bool {
	return h.last.Status.Trial || h.Restart != nil || h.Software.Switching()
}

// leaseBlocker returns why a host cannot be armed, or "". With a voter down, the next failure would freeze all armed
// hosts, and no site would remain to move their workloads.
func (s *site) leaseBlocker(h *host) (code api.Code, reason string) {
	switch {
	case !s.config.ByLease():
		return api.CodeLeaseOff, "fencing by lease is turned off" // frozen: release 0.4 compares it
	case len(s.voters) < 3:
		return "", "the site has fewer than three voters"
	case h.last.Status.Watchdog != "":
		return api.CodeNoWatchdog, h.last.Status.Watchdog
	case h.isExpected():
		return "", "it is restarting or changing its network"
	}
	for _, id := range s.voters {
		switch voter := s.hosts[id]; {
		case voter.isExpected():
			return "", fmt.Sprintf("voter %s is restarting or changing its network", voter.Name)
		case !slices.Contains(h.last.Status.Answering, id):
			return "", fmt.Sprintf("voter %s does not answer its heartbeats", voter.Name)
		case voter.Personality == "witness" && voter.relapsed && s.now.Sub(voter.returned) < stableTime:
			return "", fmt.Sprintf("the link to witness %s has failed repeatedly, and is not stable yet", voter.Name)
		}
	}
	return "", ""
}
