package kubernetes

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Routes is the machine's routing table.
type Routes interface {
	// SetPodRoutes replaces the routes of earlier calls: networks, each with its gateway.
	SetPodRoutes(map[netip.Prefix]netip.Addr) error
}

// routeEvery is how soon routes come back that were lost with an address or a link, or that networkd removed.
const routeEvery = 5 * time.Second

// peerNode is a node, as far as routes to its pods depend on it.
type peerNode struct {
	Metadata meta `json:"metadata"`
	Spec     struct {
		PodCIDR string `json:"podCIDR"`
	} `json:"spec"`
	Status struct {
		Addresses []nodeAddress `json:"addresses"`
	} `json:"status"`
}

type nodeAddress struct {
	Type    string `json:"type"`
	Address string `json:"address"`
}

// route keeps a route to the pods of each other node until ctx ends. Nodes behind a router get none. That is logged,
// but is no failure of this host: the routers of such a site may know the way.
func (e *Enforcer) route(ctx context.Context, t *target) {
	nudge := make(chan struct{}, 1)
	nodes := &collection[peerNode]{
		path: "/api/v1/nodes", name: func(n *peerNode) meta { return n.Metadata }, nudge: nudge,
	}
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() {
		nodes.follow(ctx, t.nodes, func(err error) { e.Log.Debug("cannot follow nodes", "error", err) })
	})
	tick := time.NewTicker(routeEvery)
	defer tick.Stop()
	for logged := ""; ; {
		select {
		case <-ctx.Done():
			return
		case <-nudge:
		case <-tick.C:
		}
		all, known := nodes.all()
		if !known {
			continue // the routes of the daemon before stay
		}
		switch err := e.Routes.SetPodRoutes(podRoutes(all, t.node, t.network)); {
		case err == nil:
			logged = ""
		case err.Error() != logged:
			logged = err.Error()
			e.Log.Warn("pods of some hosts cannot be reached directly", "error", err)
		}
	}
}

// podRoutes returns the gateway for the pods of each node but this one. A node can register with any range, so it gets
// no route outside the cluster's network, and none that overlaps the range of this node or of an older one.
func podRoutes(nodes map[string]peerNode, self, network string) map[netip.Prefix]netip.Addr {
	cluster, _ := netip.ParsePrefix(network) // the zero prefix contains nothing
	var taken []netip.Prefix
	if own, err := netip.ParsePrefix(nodes[self].Spec.PodCIDR); err == nil {
		taken = append(taken, own)
	}
	names := sortedKeys(nodes)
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
