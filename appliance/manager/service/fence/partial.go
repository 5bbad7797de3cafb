package fence

import (
	"cmp"
	"slices"
	"time"

	"roost/appliance/api"
)

// Durations of a partial failure after which the site acts.
const (
	impairedAfter = 30 * time.Second // after this time it is recorded, and an active controller hands over
	partialAfter  = 2 * time.Minute  // the host is fenced; systemd restarts a hung daemon sooner
)

// partial is what the active controller has observed of a host's partial failure.
type partial struct {
	part    api.HostPart // empty if there is none
	since   time.Time    // a dead disk may take the daemon with it, which does not restart this time
	blocker string       // why the site does not fence the host
	blocked time.Time    // time when it last had a blocker
}

// observePartial updates the partial failures of all hosts.
func (s *site) observePartial() {
	for _, h := range s.hosts {
		if h.partial.part == "" {
			h.partial = partial{since: s.now, blocked: s.now}
		}
		h.partial.part = s.failedPart(h)
	}
	for _, h := range s.hosts {
		if h.partial.part == "" {
			continue
		}
		h.partial.blocker = s.partialBlocker(h)
		if h.partial.blocker != "" {
			h.partial.blocked = s.now
		}
	}
}

// failedPart returns the part that has failed of a host that is not silent, or "".
func (s *site) failedPart(h *host) api.HostPart {
	switch {
	case h.guard == nil || h.guard.BootID != h.BootID || !h.silent.IsZero() || h.isFenced():
	case !s.isFresh(h):
		if receive, _, _ := s.votes(h); receive > len(s.voters)/2 {
			return api.PartDaemon
		}
	case h.last.Status.DiskFailed:
		return api.PartDisk
	case s.hasLostStorage(h):
		return api.PartStorage
	}
	return ""
}

// hasLostStorage reports whether a host reaches no majority of Ceph's monitors, while another does so without it.
func (s *site) hasLostStorage(h *host) bool {
	reaches := func(from *host, without string) bool {
		count := 0
		for _, m := range s.monitors {
			if m.Host != without && (m.Host == from.ID || from.last.Status.Monitors[m.Host]) {
				count++
			}
		}
		return count > len(s.monitors)/2
	}
	probes := func(h *host) bool { return s.isFresh(h) && len(h.last.Status.Monitors) > 0 }
	return probes(h) && !reaches(h, "") &&
		slices.ContainsFunc(s.ids, func(id string) bool { return probes(s.hosts[id]) && reaches(s.hosts[id], h.ID) })
}

// partialBlocker returns why a partial failure does not lead to a fence, or "". The host may still do useful work.
func (s *site) partialBlocker(h *host) string {
	switch {
	case !h.guard.Guarded, h.partial.part == api.PartStorage && !h.needsCeph():
		return "none of its workloads needs a fence"
	case !s.config.FencesPartial():
		return "fencing.partial is turned off"
	case s.braked:
		return stormReason
	case s.unlinked:
		return "the only controller has lost its own link"
	case h.guard.Expected && s.now.Sub(h.partial.since) < s.config.BootLimit():
		return "it is restarting or changing its network"
	}
	for _, id := range s.ids {
		if other := s.hosts[id]; other != h && other.partial.part != "" && (other.Lock == nil || other.guard.Guarded) {
			return other.Name + " has failed in part too, which indicates a common cause"
		}
	}
	return cmp.Or(s.whyNoProof(h), s.whyNeeded(h))
}

// whyNoProof returns why the site can obtain no proof for a host with a guard record, or "".
func (s *site) whyNoProof(h *host) string {
	if h.bmc || s.hasLease(h.guard) {
		return ""
	}
	return s.whyNoPower() + ", and " + cmp.Or(h.guard.Unarmed, "it holds no lease")
}

// whyNeeded returns why the site could not complete a fence after it has stopped a host, or "".
func (s *site) whyNeeded(h *host) string {
	if h.ID == s.active {
		return "it is the active controller"
	}
	remaining := 0
	for _, id := range s.voters {
		voter := s.hosts[id]
		if _, miss, _ := s.votes(voter); voter != h && s.isSteady(voter) && miss <= len(s.voters)/2 {
			remaining++
		}
	}
	if remaining <= len(s.voters)/2 {
		return "too few other voters are healthy"
	}
	return ""
}

// isSteady reports whether a voter works, and is not about to stop.
func (s *site) isSteady(h *host) bool {
	return s.isFresh(h) && !h.isExpected() && !h.last.Status.DiskFailed &&
		(h.fence == nil || h.fence.BootID != h.BootID)
}

// isPartialDue reports whether a partial failure has lasted long enough for a fence. A new active controller counts
// from the start, so that it acts only on its own observations.
func (s *site) isPartialDue(h *host) bool {
	return h.partial.part != "" && s.now.Sub(h.partial.blocked) >= max(partialAfter, s.config.SilenceLimit())
}

// isImpaired reports whether a partial failure has lasted long enough to be recorded.
func (s *site) isImpaired(h *host) bool {
	return h.partial.part != "" && s.now.Sub(h.partial.since) >= impairedAfter
}

// hasRecovered reports whether a host without a failed part shows that it works. A power-off that is under way then
// spares it.
func (s *site) hasRecovered(h *host) bool { return h.silent.IsZero() && s.isFresh(h) && !h.isFenced() }

// successors returns the voters that should replace the active controller, the best first; none if it is healthy. It
// cannot fence itself, and it coordinates Ceph, for which every other fence waits.
func (s *site) successors() (ids []string) {
	if self := s.hosts[s.active]; self == nil || !s.isImpaired(self) {
		return nil
	}
	pathsDown := map[string]int{}
	for _, id := range s.voters {
		if h := s.hosts[id]; s.isSteady(h) && h.partial.part == "" {
			ids = append(ids, id)
			for _, p := range h.last.Status.Paths {
				if !p.Up {
					pathsDown[id]++
				}
			}
		}
	}
	slices.SortStableFunc(ids, func(a, b string) int { return pathsDown[a] - pathsDown[b] })
	return ids
}
