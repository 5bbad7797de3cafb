package kubernetes

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Restarts lists the services of Kubernetes that a change of a host's configuration restarts or stops.
func Restarts(
	h *api.Host, placement *api.Placement, before, after *spec.Config, storage func(*spec.Config, int64) int64,
) []component.Restart {
	old := predict(h, placement, before, storage)
	next := predict(h, placement, after, storage)
	several := len(placement.Servers.Members()) > 1
	if component.AddsSiteAddress(before, after) {
		next.Files = slices.Insert(next.Files, 0, component.File{Path: keyDir + "/" + certServer + ".crt", Text: "new"})
	}
	if was, is := before.Kubernetes, after.Kubernetes; was != nil && is != nil &&
		(was.ProtectHosts == nil) != (is.ProtectHosts == nil) { // see [formerDefaults], for which it has no markers
		next.Files = slices.Insert(next.Files, 0, component.File{Path: runDir + "/kubelet.yaml", Text: "new"})
	}
	return component.Restarts(name, old, next, func(unit string) string {
		switch {
		case after.Kubernetes == nil:
			return "Kubernetes on this host; its pods stop"
		case unit == "kube-apiserver.service" && several:
			return "connections to the Kubernetes API on this host; servers restart in turn, and pods keep running"
		case unit == "kube-apiserver.service":
			return "the Kubernetes API; pods keep running"
		case unit == "kube-controller-manager.service" || unit == "kube-scheduler.service":
			return "the creation and scheduling of pods"
		case unit == proxyUnit:
			return "this host's connections to the Kubernetes API, which are reopened"
		case unit == "kube-proxy.service":
			return "updates of services on this host; connections stay open"
		}
		return "pod starts, exec and logs on this host; pods keep running"
	})
}

// predict returns the parts of a host's deployment that depend on its configuration.
func predict(
	h *api.Host, placement *api.Placement, c *spec.Config, storage func(*spec.Config, int64) int64,
) component.Deployment {
	if c.Kubernetes == nil || h.Personality == "witness" && h.Component(name) == nil {
		return component.Deployment{}
	}
	host := &Agent{Node: h.Name, RunsWorkloads: h.Personality.RunsWorkloads(), Storage: storage}
	p := host.configured(c, h.Memory)
	p.place(placement, h.ID, true)
	p.setSafeguards(p.spec)
	if address, found := c.RoleAddress(spec.RoleCluster); found {
		p.address = address.String()
	} else if addresses := component.ExpectedAddresses(h, c); len(addresses) > 0 {
		p.address = addresses[0].String()
	}
	if p.passwords() != "" {
		p.runtime = "\n"
	}
	out := component.Deployment{Units: p.units(), Files: p.files()}
	for cert := range hostCertificates() { // all are renewed when the address changes
		out.Files = append(out.Files, component.File{Path: keyDir + "/" + cert + ".crt", Text: p.address})
	}
	return out
}
