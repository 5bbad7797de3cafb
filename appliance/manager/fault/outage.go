package fault

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/redundancy"
)

// outage adds to the condition of an offline host which services are affected and which are not. It reports whether a
// service of the site has stopped.
func outage(c *api.Condition, h *api.Host, model *redundancy.Model) (stops bool) {
	c.Since = offlineSince(h)
	down, continuing := model.Outage(h)
	stops = len(down) > 0
	idle := h.Stop != nil && len(h.Stop.Workloads) == 0
	affected := stops
	for _, component := range h.Components {
		switch d := api.Describe(component.Name); {
		case d.Units == nil:
			down = append(down, d.Name)
			affected = true
		case d.Workloads && !idle:
			down = append(down, "its "+d.Local)
			affected = true
		case !d.Workloads && d.Local != "" && h.HasOSDs():
			down = append(down, "its "+d.Title+" "+d.Local)
		}
	}
	if len(down) > 0 {
		c.Text += "; also down: " + strings.Join(down, ", ")
	}
	if len(continuing) > 0 {
		c.Text += "; continuing on other hosts: " + strings.Join(continuing, ", ")
	}
	if h.Personality.RunsControlPlane() {
		c.Text += "; the site has one controller fewer"
	}
	// A worker without components runs the services of its recipe, which no other host takes over.
	c.Redundant = !affected && (len(h.Components) > 0 || h.Personality == "controller" || h.Personality == "witness")
	return stops
}

// power adds the power state to the condition of an offline host, if its BMC has reported one.
func (f *collector) power(c *api.Condition, h *api.Host) {
	if f.facts.BMC == nil {
		return
	}
	switch b := f.facts.BMC(h.ID); {
	case b == nil || b.State != api.BMCOK:
	case b.Power == api.PowerOn:
		c.Text += "; its BMC last reported the power as on"
	case b.Power == api.PowerOff:
		c.Text += "; it is powered off"
		c.CustomRemedy = "Check the host's other alarms and its BMC's log for the cause, then power it on."
		if b.OffBy != "" && b.OffBoot == h.BootID {
			c.Text += " by " + strings.TrimPrefix(b.OffBy, "operator/")
			c.CustomRemedy = "Power the host on when the work on it is finished."
		}
		c.Next = "roost host power " + h.Name + " on"
	}
}

// offlineSince returns when a host went offline. LastSeen is stored only every 30 s, so a failover loses the last
// heartbeats. The time of the failover, at which its silence began, is then more accurate, except after a long
// outage.
func offlineSince(h *api.Host) time.Time {
	if since := h.SilentSince; since.After(h.LastSeen) && since.Sub(h.LastSeen) <= time.Minute {
		return since
	}
	return h.LastSeen
}

// waitsFor returns the other hosts that cause h to fail its health gates, provided that their alarms report the
// problem. A host that was powered off on purpose has no alarm.
func (f *collector) waitsFor(h *api.Host) []*api.Host {
	return slices.DeleteFunc(f.facts.services().WaitsFor(h, h.Findings), func(other *api.Host) bool {
		return other.Phase != api.InService || other.Availability == api.Offline && isOffOnPurpose(other)
	})
}

// failsWithControlPlane reports whether a component failed only after a host of its control plane went offline.
func (f *collector) failsWithControlPlane(h *api.Host, c api.Component) bool {
	return slices.ContainsFunc(f.waitsFor(h), func(other *api.Host) bool {
		return other.Availability == api.Offline && c.Since.After(other.LastSeen)
	})
}

func isOffOnPurpose(h *api.Host) bool {
	return h.Restart != nil && h.Restart.Off || h.Administrative == api.Locked && !isRestarting(h)
}

// takeoverTime is how long a new coordinator may need to run all cluster-wide health checks.
const takeoverTime = 3 * time.Minute

// succeeded reports whether another host has taken over the checks with which an offline host found an alarm on a
// cluster. The alarm then remains only if that host reports it too.
func (f *Facts) succeeded(source *api.Host, entity string) bool {
	if source == nil || source.Availability != api.Offline || f.Time.Sub(source.LastSeen) < takeoverTime {
		return false
	}
	family, _, _ := strings.Cut(entity, "/")
	return f.services().Coordinator(family) != nil
}
