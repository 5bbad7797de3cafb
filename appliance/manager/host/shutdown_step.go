package host

import (
	"cmp"
	"slices"
	"time"

	"roost/appliance/api"
)

const (
	// powerOffReserve is the part of a shutdown's timeout, at most half, that workloads cannot use.
	powerOffReserve = time.Minute
	lastReserve     = 10 * time.Second // likewise for the last stage
	// shutdownExpiry is the time after its deadline at which a shutdown ends. Hosts have acted on their timers by then.
	shutdownExpiry    = time.Minute
	shutdownHeartbeat = time.Second
	// cycleLimit is the time from the start of a stage within which a UPS accepts the command to cycle, if at all.
	cycleLimit = 20 * time.Second
)

// planShutdown returns the hosts of a shutdown in order, and its blockers.
func planShutdown(site siteState) (plan []api.ShutdownHost, blockers []api.Blocker) {
	block := func(reason string) { blockers = append(blockers, api.Blocker{Reason: reason}) }
	byName := func(a, b *api.Host) int { return cmp.Compare(a.Name, b.Name) }
	for _, h := range slices.SortedFunc(slices.Values(site.hosts), byName) {
		if h.Phase != api.InService {
			continue
		}
		m := api.ShutdownHost{Host: h.ID, Name: h.Name, BootID: h.BootID, Stage: api.PowerOffWorkers}
		vote := slices.IndexFunc(site.votes, func(v *api.Member) bool { return v.Host == h.ID })
		controller := h.Personality.RunsControlPlane()
		m.Voter = vote >= 0 && site.votes[vote].State == api.Voter || controller && len(site.votes) == 0
		if vote >= 0 || controller || h.StoresData() {
			m.Stage = api.PowerOffAll
		}
		if h.Software.Updating() {
			block("the update of " + h.Name + " is in progress (" + string(h.Software.Phase) + ")")
		}
		plan = append(plan, m)
	}
	slices.SortStableFunc(plan, func(a, b api.ShutdownHost) int { return cmp.Compare(rank(a.Stage), rank(b.Stage)) })
	if len(plan) == 0 {
		return nil, append(blockers, api.Blocker{Reason: "no host in service can be shut down", Final: true})
	}
	// Clients take the last blocker for the demand of a confirmation.
	block("all hosts power off, and the site cannot power them on again")
	return plan, blockers
}

// rank orders the stages. It is 0 for none.
func rank(stage api.ShutdownStage) int {
	return 1 + slices.Index([]api.ShutdownStage{api.StopWorkloads, api.PowerOffWorkers, api.PowerOffAll}, stage)
}

// stepShutdown returns the stage that a shutdown must be in, or "" if it has ended. late names the hosts that a
// timeout leaves behind.
func stepShutdown(s *api.SiteShutdown, hosts []*api.Host, now time.Time) (next api.ShutdownStage, late []string) {
	if hasExpired(s, now) || hasRestarted(s, hosts) {
		return "", nil
	}
	for _, h := range hosts {
		if m := s.Member(h); m != nil && h.Availability != api.Offline && delays(s.Stage, m, h) {
			late = append(late, h.Name)
		}
	}
	next = api.PowerOffAll
	reserve := lastReserve
	if s.Stage == api.StopWorkloads {
		next = api.PowerOffWorkers
		reserve = min(powerOffReserve, s.Deadline.Sub(s.Time)/2)
	}
	if len(late) > 0 && now.Before(s.Deadline.Add(-reserve)) {
		return s.Stage, nil
	}
	return next, late
}

// delays reports whether a stage waits for a host that is online.
func delays(stage api.ShutdownStage, m *api.ShutdownHost, h *api.Host) bool {
	switch stage {
	case api.PowerOffAll:
		return false
	case m.Stage:
		return true
	}
	return rank(h.ShutdownStage) < rank(stage)
}

func hasExpired(s *api.SiteShutdown, now time.Time) bool { return now.Sub(s.Deadline) > shutdownExpiry }

// hasRestarted reports whether most voters have booted since the request, which means that the power has returned.
func hasRestarted(s *api.SiteShutdown, hosts []*api.Host) bool {
	voters := 0
	restarted := 0
	for _, m := range s.Hosts {
		if !m.Voter {
			continue
		}
		voters++
		if slices.ContainsFunc(hosts, func(h *api.Host) bool { return h.ID == m.Host && h.BootID != m.BootID }) {
			restarted++
		}
	}
	return 2*restarted > voters
}

// shutdownRequest returns the pending request of a host that has just reported; s may be nil. A host that takes part
// has a shutdown request, so that its silence causes no alarm and no fence, until it reports after the shutdown. The
// last stage includes no further host, because the site may be starting again.
func shutdownRequest(s *api.SiteShutdown, h *api.Host, now time.Time) *api.Restart {
	included := h.Restart != nil && h.Restart.Site
	switch {
	case s.Member(h) != nil && !hasExpired(s, now) && (included || s.Stage != api.PowerOffAll):
		return &api.Restart{ID: s.ID, Now: true, Off: true, Force: true, Site: true, By: s.By, Time: s.Time}
	case included:
		return nil
	}
	return h.Restart
}

// orderShutdown adapts the orders of a host that takes part in a shutdown: it gets its request only in its stage.
func orderShutdown(out *api.Orders, s *api.SiteShutdown, h *api.Host, now time.Time) {
	if h.Restart == nil || !h.Restart.Site {
		return
	}
	m := s.Member(h)
	if m == nil || rank(s.Stage) < rank(m.Stage) {
		out.Shutdown = nil
	}
	if m == nil {
		return
	}
	out.HeartbeatMillis = min(out.HeartbeatMillis, int(shutdownHeartbeat/time.Millisecond))
	left := min(max(s.Deadline.Sub(now), 0), api.MaxShutdownTimeout)
	out.SiteShutdown = &api.ShutdownOrder{
		ID: s.ID, Stage: s.Stage, SecondsLeft: int(left / time.Second), Outage: s.By == api.UPSActor,
	}
}

// orderOutage decides for a host of release 0.4 how a shutdown for an outage ends its boot, as later releases do
// themselves. It restarts unless the UPS will cycle its output, because nothing else would power it on again.
func orderOutage(out *api.Orders, s *api.SiteShutdown, h *api.Host, ups func() api.UPSStatus, now time.Time) {
	if out.Shutdown == nil || out.SiteShutdown == nil || !out.SiteShutdown.Outage || h.IsCurrent() {
		return
	}
	switch u := ups(); {
	case u.Cycling:
	case u.Source == api.OnBattery && u.CanCycle && now.Sub(s.Since) < cycleLimit:
		out.Shutdown = nil
	default:
		out.Restart = out.Shutdown
		out.Shutdown = nil
	}
}
