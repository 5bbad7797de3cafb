package fault

import (
	"strings"
	"time"

	"roost/appliance/api"
)

// outage adds the affected services to the condition of an offline host.
func outage(c *api.Condition, h *api.Host) {
	c.Since = offlineSince(h)
	var down []string
	for _, component := range h.Components {
		down = append(down, serviceOf(component, h.HoldsComponents()))
	}
	if len(down) > 0 {
		c.Text += "; also down: " + strings.Join(down, ", ")
	}
	if h.Personality.RunsControlPlane() {
		c.Text += "; the site has one controller fewer"
	}
	c.Redundant = len(down) == 0 && (h.Personality == "controller" || h.Personality == "witness")
}

// offlineSince returns when a host went offline. LastSeen is stored only every 30 s, so a failover loses the last
// heartbeats. The time of the failover, which is in the host's reason, is then more accurate, except after a long
// outage.
func offlineSince(h *api.Host) time.Time {
	since, err := time.Parse(time.RFC3339, strings.TrimPrefix(h.Reason, api.NoReportSince))
	if err == nil && since.After(h.LastSeen) && since.Sub(h.LastSeen) <= time.Minute {
		return since
	}
	return h.LastSeen
}

// serviceOf describes the service that is lost with a host's component. central is true if the host runs the
// components' control planes.
func serviceOf(c api.Component, central bool) string {
	switch {
	case c.Name == "kubernetes" && central:
		return "the Kubernetes API and ingress"
	case c.Name == "kubernetes":
		return "its pods"
	case c.Name == "ceph" && central:
		return "all Ceph storage"
	case c.Name == "ceph":
		return "its Ceph OSDs"
	case c.Name == "openstack-controller":
		return "the OpenStack APIs"
	case c.Name == "openstack-compute":
		return "its virtual machines"
	}
	return c.Name
}

// waitsFor returns the control plane host that causes h to fail its health gates, provided that an alarm on that host
// reports the problem. A host that was powered off on purpose has no alarm.
func (f *collector) waitsFor(h *api.Host) *api.Host {
	other := h.WaitsFor(h.Findings, f.facts.Hosts)
	if other == nil || other.Availability == api.Offline && isOffOnPurpose(other) {
		return nil
	}
	return other
}

// failsWithControlPlane reports whether a component failed only after its control plane host went offline.
func (f *collector) failsWithControlPlane(h *api.Host, c api.Component) bool {
	other := f.waitsFor(h)
	return other != nil && other.Availability == api.Offline && c.Since.After(other.LastSeen)
}

func isOffOnPurpose(h *api.Host) bool {
	return h.Restart != nil && h.Restart.Off || h.Administrative == api.Locked && !isRestarting(h)
}
