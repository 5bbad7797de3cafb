package fault

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/redundancy"
)

// rejoinTime is how long the health checks of other hosts may need to notice that a host has started.
const rejoinTime = 2 * time.Minute

// Prefixes of the IDs of the alarms that [Maintenance] returns.
const (
	offPrefix     = "off "
	restartPrefix = "restart "
)

// Maintenance returns a synthetic offline alarm for each host that is down as planned, and makes it the cause of its
// consequences among alarms. A restart, which lasts until the host's components have rejoined, explains no alarm on a
// host: host-restart-late and host-unhealthy must end the silence.
func Maintenance(alarms []*api.Alarm, site *api.Topology, now time.Time) (planned []*api.Alarm) {
	var model *redundancy.Model
	for _, h := range site.Hosts {
		a := &api.Alarm{
			Condition: api.Condition{Kind: "host-offline", Entity: "host/" + h.ID, Severity: api.Major},
			State:     api.Active, Raised: h.LastSeen,
		}
		switch offline := h.Availability == api.Offline; {
		case h.Phase != api.InService:
			continue
		case offline && (h.Administrative == api.Locked || h.Restart != nil && h.Restart.Off):
			a.ID = offPrefix + h.ID
		case offline && isRestarting(h), !offline && isRejoining(h, now):
			a.ID = restartPrefix + h.ID
		default:
			continue
		}
		if model == nil {
			model = redundancy.New(site)
		}
		if stopped, _ := model.Outage(h); len(stopped) > 0 {
			a.Severity = api.Critical
		}
		planned = append(planned, a)
	}
	if len(planned) == 0 {
		return nil
	}
	causes := causesAmong(planned, site.Placement, site.Hosts)
	for _, a := range alarms {
		if cause := causes.of(a); a.Cause == "" && (hostOf(a.Entity) == noHost || strings.HasPrefix(cause, offPrefix)) {
			a.Cause = cause
		}
	}
	return planned
}

// isRejoining reports whether a host is starting, or one of its components has just started.
func isRejoining(h *api.Host, now time.Time) bool {
	starts := h.Availability == api.Starting && h.Operational != api.Enabled // otherwise it has not stopped serving
	return starts || slices.ContainsFunc(h.Components, func(c api.Component) bool {
		return c.State == api.Ready && now.Sub(c.Since).Abs() < rejoinTime
	})
}
