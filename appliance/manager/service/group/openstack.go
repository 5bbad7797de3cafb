package group

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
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
	if p.Cloud.FailsOver() {
		s.Hosts = cloudHosts(p, f.nodes)
	}
	slices.Sort(s.Hosts)
	if len(s.Hosts) == 0 {
		s.Hosts = []string{p.OpenStack[0].Name}
	}
	return s
}

// cloudHosts returns the controllers that may have the control plane: the one that tests its release, otherwise those
// with the series of the databases, otherwise all. An owner with a newer series stays, to commit its migration.
func cloudHosts(p *api.Placement, nodes []*node) []string {
	var matching, all []string
	for _, n := range nodes {
		tested := p.Databases.Trial.Host == n.ID && (n.Software.Trial || p.Databases.Trial.Failed)
		newer := n.Software.Running.SeriesOf(images.OpenStack).Compare(p.Databases.Series)
		c := n.Component("openstack-controller")
		failed := c != nil && c.State == api.Failed && !c.Serving
		switch {
		case !p.MayRunCloud(n.Host), tested && (p.Databases.Trial.Failed || n.silent()):
			continue
		case tested:
			return []string{n.Name}
		case newer == 0, newer > 0 && p.OpenStack.Has(n.ID) && p.Databases.Series != "" && !failed:
			matching = append(matching, n.Name)
		}
		all = append(all, n.Name)
	}
	if len(matching) > 0 {
		return matching
	}
	return all
}

// holdsCloud reports whether OpenStack's control plane stays on a host that it would otherwise leave. A live
// migration does not survive its move, and the other hosts need it even if no controller can take it.
func (p *placer) holdsCloud(in *api.ServiceInstance, n *node) bool {
	leaves := n.Lock != nil || n.draining()
	if p.Name != spec.CloudGroup || !leaves && p.excluded(n) == "" || n.Lock != nil && n.Lock.Force {
		return false
	}
	migrates := func(n *node) bool { return n.Cloud().Migrates && !n.silent() && (n.Lock != nil || n.draining()) }
	return leaves && p.successor(in) == nil || in.State == api.InstanceActive && slices.ContainsFunc(p.nodes, migrates)
}
