package fault

import (
	"strings"
	"time"

	"roost/appliance/api"
)

// outage completes the condition of an offline host with the services that are down with it.
func outage(c *api.Condition, h *api.Host) {
	c.Since = silentSince(h)
	var down []string
	for _, component := range h.Components {
		down = append(down, serviceOf(component, h.HoldsComponents()))
	}
	if len(down) > 0 {
		c.Text += "; down with it: " + strings.Join(down, ", ")
	}
	if h.Personality.RunsControlPlane() {
		c.Text += "; the site has one controller fewer"
	}
	c.Redundant = len(down) == 0 && (h.Personality == "controller" || h.Personality == "witness")
}

// silentSince returns when an offline host fell silent. LastSeen is stored every 30 s, so a failover loses the last
// reports; the time in the host's reason, that of the failover, is then closer. After a long outage it is not.
func silentSince(h *api.Host) time.Time {
	since, err := time.Parse(time.RFC3339, strings.TrimPrefix(h.Reason, api.NoReportSince))
	if err == nil && since.After(h.LastSeen) && since.Sub(h.LastSeen) <= time.Minute {
		return since
	}
	return h.LastSeen
}

// serviceOf names what is lost with a component of a host; central: the host runs the control planes.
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

// waitsFor returns the host whose control planes are why h fails its gates, if an alarm on that host reports it. One
// that was switched off on purpose has no alarm.
func (f *findings) waitsFor(h *api.Host) *api.Host {
	other := h.WaitsFor(h.Findings, f.facts.Hosts)
	if other == nil || other.Availability == api.Offline && isOffOnPurpose(other) {
		return nil
	}
	return other
}

// failsWithAnother reports whether a component failed only after the host of its control plane went offline.
func (f *findings) failsWithAnother(h *api.Host, c api.Component) bool {
	other := f.waitsFor(h)
	return other != nil && other.Availability == api.Offline && c.Since.After(other.LastSeen)
}

func isOffOnPurpose(h *api.Host) bool {
	return h.Restart != nil && h.Restart.Off || h.Administrative == api.Locked && !isRestarting(h)
}
