package group

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// cloudVolume is the size of the volume with OpenStack's databases. It is sparse.
const cloudVolume = "32GiB"

// cloudSpec returns the configuration of the built-in group of OpenStack's control plane, or nil if there is none.
func cloudSpec(tx *store.Tx, f *facts) *spec.Service {
	p := store.Placement(tx)
	if !p.Cloud.HasVolume() || len(p.OpenStack) == 0 || siteConfig(tx).OpenStack == nil {
		return nil
	}
	s := &spec.Service{Volume: cloudVolume}
	for _, n := range f.nodes {
		if p.Cloud.FailsOver() && n.Personality.RunsControlPlane() && n.Cloud().Ceph && p.Departure(n.ID) == nil {
			s.Hosts = append(s.Hosts, n.Name)
		}
	}
	if slices.Sort(s.Hosts); len(s.Hosts) == 0 {
		s.Hosts = []string{p.OpenStack[0].Name}
	}
	return s
}

// holdsCloud reports whether OpenStack's control plane stays on a host that is locked or about to restart. A live
// migration does not survive its move, and the other hosts need it even if no controller can take it.
func (p *placer) holdsCloud(in *api.ServiceInstance, n *node) bool {
	if p.Name != spec.CloudGroup || n.Lock == nil && !n.draining() || n.Lock != nil && n.Lock.Force {
		return false
	}
	return p.successor(in) == nil || in.State == api.InstanceActive && slices.ContainsFunc(p.nodes, func(n *node) bool {
		return n.Cloud().Migrates && !n.silent() && (n.Lock != nil || n.draining())
	})
}
