package networkpolicy

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"roost/appliance/component/kubernetes/kube"
)

// Routes is the machine's routing table.
type Routes interface {
	// SetPodRoutes replaces the routes of earlier calls with the given networks and their gateways.
	SetPodRoutes(map[netip.Prefix]netip.Addr) error
}

// routeInterval is how often routes are restored that were lost with an address or a link.
const routeInterval = 5 * time.Second

// peerNode is the subset of a Node that pod routes need.
type peerNode struct {
	Metadata kube.Meta `json:"metadata"`
	Spec     struct {
		PodCIDR string `json:"podCIDR"`
	} `json:"spec"`
	Status struct {
		Addresses []kube.NodeAddress `json:"addresses"`
	} `json:"status"`
}

// route maintains a route to the pods of each other node until ctx is canceled. Nodes behind a router get none. That
// is logged, but is not a failure of this host: the site's routers may have the routes.
func (e *Enforcer) route(ctx context.Context, t *Target) {
	notify := make(chan struct{}, 1)
	nodes := kube.NewInformer("/api/v1/nodes", func(n *peerNode) kube.Meta { return n.Metadata }, notify)
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() {
		nodes.Run(ctx, t.Nodes, func(err error) { e.Log.Debug("cannot watch nodes", "error", err) })
	})
	tick := time.NewTicker(routeInterval)
	defer tick.Stop()
	for logged := ""; ; {
		select {
		case <-ctx.Done():
			return
		case <-notify:
		case <-tick.C:
		}
		all, synced := nodes.All()
		if !synced {
			continue // keep the routes of the previous daemon
		}
		switch err := e.Routes.SetPodRoutes(podRoutes(all, t.Node, t.Network)); {
		case err == nil:
			logged = ""
		case err.Error() != logged:
			logged = err.Error()
			e.Log.Warn("pods of some hosts cannot be reached directly", "error", err)
		}
	}
}

// podRoutes returns the gateway for the pods of each other node. A node can register with any pod CIDR, so it gets no
// route outside the cluster CIDR, and none that overlaps the CIDR of this node or of an older one.
func podRoutes(nodes map[string]peerNode, self, network string) map[netip.Prefix]netip.Addr {
	cluster, _ := netip.ParsePrefix(network) // the zero prefix contains nothing
	var taken []netip.Prefix
	if own, err := netip.ParsePrefix(nodes[self].Spec.PodCIDR); err == nil {
		taken = append(taken, own)
	}
	names := slices.Sorted(maps.Keys(nodes))
	slices.SortStableFunc(names, func(a, b string) int {
		return nodes[a].Metadata.Created.Compare(nodes[b].Metadata.Created)
	})
	via := map[netip.Prefix]netip.Addr{}
	for _, name := range names {
		node := nodes[name]
		pods, err := netip.ParsePrefix(node.Spec.PodCIDR)
		inside := err == nil && pods.Addr().Is4() && cluster.Contains(pods.Addr()) && pods.Bits() >= cluster.Bits()
		if name == self || !inside || slices.ContainsFunc(taken, pods.Overlaps) {
			continue
		}
		taken = append(taken, pods)
		for _, a := range node.Status.Addresses {
			if address, err := netip.ParseAddr(a.Address); err == nil && a.Type == "InternalIP" && address.Is4() {
				via[pods.Masked()] = address
				break
			}
		}
	}
	return via
}
