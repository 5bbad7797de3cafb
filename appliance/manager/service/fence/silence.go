package fence

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/guard"
)

const (
	probeTimeout = 400 * time.Millisecond // timeout for the first request of a host whose heartbeats are missing
	pollTimeout  = 3 * time.Second        // timeout for each later one
	brakeDelay   = time.Minute            // delay after the storm brake releases, before silence counts again
	downAfter    = 10 * time.Minute       // time of silence, after which a host no longer counts for the storm brake
)

const stormReason = "half of the hosts or more are silent, which indicates a network failure"

// memory is what the active controller remembers about a host. A new one starts without it.
type memory struct {
	missed   time.Time // time since when most voters miss its heartbeats; zero if they do not
	probed   time.Time // time of the oldest probe that it has not answered
	silent   time.Time // time since when it is silent; zero if it is not
	changing time.Time // time since when the site waits for a sign of life to disarm or excuse it
	powerCut time.Time // time when a host that was silent together with it last returned in a new boot
	returned time.Time // time when its last silence ended without a restart
	relapsed bool      // that silence began soon after the one before
	partial  partial
	power    powerState
	alarms   []api.Condition // alarms as last reconciled; nil before that

	revision int64          // revision of the configuration
	prefixes []netip.Prefix // its static addresses there
}

// tracker follows the silence of hosts.
type tracker struct {
	hosts  map[string]*memory
	braked time.Time // time when the storm brake was last engaged
}

func (t *tracker) of(id string) *memory {
	if t.hosts[id] == nil {
		t.hosts[id] = &memory{}
	}
	return t.hosts[id]
}

// votes counts the voters that receive a host's heartbeats, that miss them, and among those, that report a failure.
func (s *site) votes(h *host) (receive, miss, failed int) {
	for _, id := range s.voters {
		if voter := s.hosts[id]; s.isFresh(voter) && voter.last.Status.Voter != nil {
			switch seen := voter.last.Status.Voter; {
			case slices.Contains(seen.Silent, h.ID):
				miss++
				failed++
			case slices.Contains(seen.Awaited, h.ID):
				miss++
			default:
				receive++
			}
		}
	}
	return receive, miss, failed
}

// observe updates the silence of all hosts and the storm brake. Without evidence either way, as after a failover, a
// host remains as it is recorded.
func (t *tracker) observe(s *site) {
	maps.DeleteFunc(t.hosts, func(id string, _ *memory) bool { return s.hosts[id] == nil })
	silent := 0
	all := 0
	restarted := false
	for _, h := range s.hosts {
		if h.guard == nil || h.guard.BootID != h.BootID {
			restarted = restarted || h.guard != nil && h.guard.Silent
			h.missed = time.Time{}
			h.silent = time.Time{}
			continue
		}
		s.observe(h)
		if !h.poweredOff && !h.guard.Expected && !h.isFenced() && !h.guard.Down {
			all++
			if !h.silent.IsZero() {
				silent++
			}
		}
	}
	s.braked = silent > 1 && 2*silent >= all || silent > 0 && all <= 2 && s.unlinked
	if s.braked {
		t.braked = s.now
	}
	s.countFrom = t.braked.Add(brakeDelay)
	for _, h := range s.hosts {
		if h.silent.IsZero() {
			h.powerCut = time.Time{}
		} else if restarted && s.now.Before(s.countFrom) {
			h.powerCut = s.now
		}
	}
	s.observePartial()
}

// mayBeBooting reports whether a silent host seems to have lost its power together with a voter, or with half of the
// hosts, and still has time to boot.
func (s *site) mayBeBooting(h *host) bool {
	return s.now.Sub(h.powerCut) < s.config.BootLimit() || slices.ContainsFunc(s.voters, func(id string) bool {
		seen := s.hosts[id].last.Status.Voter
		return s.isFresh(s.hosts[id]) && seen != nil && slices.Contains(seen.Booting, h.ID)
	})
}

// observe makes a host silent if most voters miss its heartbeats, and it does not answer a probe either.
func (s *site) observe(h *host) {
	receive, miss, failed := s.votes(h)
	if miss <= len(s.voters)/2 || failed == 0 {
		h.missed = time.Time{}
	} else if h.missed.IsZero() {
		h.missed = s.now
		h.probed = s.now
	}
	timeout := probeTimeout
	if h.last.At.After(h.missed) {
		timeout = pollTimeout
	}
	switch {
	case receive > len(s.voters)/2 || h.last.At.After(h.probed):
		if !h.silent.IsZero() {
			h.relapsed = h.silent.Sub(h.returned) < relapseTime
			h.returned = s.now
		}
		h.silent = time.Time{}
		h.probed = s.now
	case !h.silent.IsZero():
	case h.guard.Silent && h.last.At.IsZero(), !h.missed.IsZero() && s.now.Sub(h.probed) >= timeout:
		h.silent = s.now
	}
}

// silence returns for how long a silent host has sent nothing, as far as that counts.
func (s *site) silence(h *host) time.Duration {
	return min(s.now.Sub(h.silent)+guard.PathTimeout+probeTimeout, s.now.Sub(s.countFrom))
}

// unexcused returns the part of a host's silence for which it has no known reason. It may be negative.
func (s *site) unexcused(h *host, g *api.Guard) time.Duration {
	switch {
	case g.Expected:
		return s.silence(h) - s.config.BootLimit()
	case len(g.Paths) > 0 && !slices.ContainsFunc(g.Paths, func(p api.Path) bool { return p.Up }):
		return s.silence(h) - blockedDelay
	}
	return s.silence(h)
}

// needsProbe reports whether a decision waits for the host's next request.
func (h *host) needsProbe() bool {
	return h.silent.IsZero() && (!h.missed.IsZero() || !h.changing.IsZero())
}
