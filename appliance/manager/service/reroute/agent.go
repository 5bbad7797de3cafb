package reroute

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api/poll"
	"roost/appliance/spec"
	"roost/images/durable"
	"roost/images/sleep"
)

const (
	ordersFile = "reroute.json"
	idleCheck  = 10 * time.Second // pause between checks whether the host has a second network
)

// Agent maintains the routes of one host. They remain when it stops, so that a restart does not interrupt the store.
type Agent struct {
	Site    poll.Site
	State   *durable.Dir
	Config  func() *spec.Config // returns the configuration in use, or nil
	OnTrial func() bool         // reports whether a change must prove that the first network works
	Log     *slog.Logger

	orders atomic.Pointer[Orders]
	status atomic.Pointer[Status]

	choices map[netip.Addr]choice // choices by the peer's main address
	clean   bool                  // the kernel has no route of this package
	failing bool                  // the last change of routes failed
}

// Run maintains the routes until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	stored := &Orders{}
	found, err := durable.ReadJSON(a.State.Read, ordersFile, stored)
	if err != nil {
		a.Log.Warn("cannot read the other hosts' networks; waiting for the site", "error", err)
	}
	a.clean = !found
	a.orders.Store(stored)
	a.status.Store(&Status{})
	for {
		if a.redundant() {
			a.monitor(ctx)
		} else if !a.clean {
			a.step()
		}
		if !sleep.Aligned(ctx, idleCheck) {
			return nil
		}
	}
}

func (a *Agent) redundant() bool { return len(addressesOf(a.Config()).Alternatives) > 0 }

// monitor runs while the host has several networks.
func (a *Agent) monitor(ctx context.Context) {
	loop := &poll.Loop[*Status, *Orders]{Site: a.Site, Topic: Topic, Status: a.status.Load, Apply: a.apply}
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	defer polling.Wait()
	defer cancel()
	polling.Go(func() { _ = loop.Run(ctx) }) // it does not fail
	for {
		due := time.Now().Add(round)
		if status := a.step(); *a.status.Swap(&status) != status {
			loop.Wake()
		}
		if !a.redundant() || !sleep.For(ctx, time.Until(due)) {
			return
		}
	}
}

func (a *Agent) apply(orders *Orders) {
	if orders == nil || reflect.DeepEqual(a.orders.Swap(orders), orders) {
		return
	}
	b, err := json.Marshal(orders)
	if err == nil {
		err = a.State.Write(ordersFile, b)
	}
	if err != nil {
		a.Log.Warn("cannot store the other hosts' networks for the next boot", "error", err)
	}
}

// step runs one round.
func (a *Agent) step() (status Status) {
	own := addressesOf(a.Config())
	if a.OnTrial() {
		own.Alternatives = nil
	}
	choices := a.probe(own)
	routes := map[netip.Addr]netip.Addr{}
	for peer, c := range choices {
		status.Direct = status.Direct || c.missed < failRounds
		if c.rerouted() {
			status.Rerouted = status.Rerouted || c.lost()
			routes[peer] = c.via.to
		}
		switch {
		case c.via == a.choices[peer].via:
		case c.rerouted():
			a.Log.Warn("rerouting the API and the store", "peer", peer, "via", c.via.to)
		default:
			a.Log.Info("no longer rerouting the API and the store", "peer", peer)
		}
	}
	a.choices = choices
	if a.clean && len(routes) == 0 {
		return status
	}
	err := install(own.Main, routes)
	if err != nil && !a.failing {
		a.Log.Warn("cannot change the routes to other hosts; retrying", "error", err)
	}
	a.clean = err == nil && len(routes) == 0
	a.failing = err != nil
	return status
}

// probe pings the peers, on their other networks only if the first is in doubt, and returns the next choices.
// The pings also resolve each next hop before it is used. An ARP request that rerouted traffic causes has the main
// address as its sender, and rp_filter drops it on a peer that has no route there.
func (a *Agent) probe(own Addresses) map[netip.Addr]choice {
	choices := map[netip.Addr]choice{}
	alternatives := map[netip.Addr][]path{}
	var paths []path
	for _, peer := range a.orders.Load().Peers {
		others := own.alternativesTo(peer)
		if len(others) == 0 {
			continue
		}
		c, known := a.choices[peer.Main]
		if !known {
			c.missed = failRounds - 1 // decide in one round, to keep a route from before a restart
		}
		choices[peer.Main] = c
		paths = append(paths, path{own.Main, peer.Main})
		if c.missed > 0 || c.rerouted() {
			alternatives[peer.Main] = others
			paths = append(paths, others...)
		}
	}
	answered := ping(paths)
	for peer, c := range choices {
		working := slices.DeleteFunc(alternatives[peer], func(p path) bool { return !answered[p] })
		choices[peer] = c.next(answered[path{own.Main, peer}], working)
	}
	return choices
}
