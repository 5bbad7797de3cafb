package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/images/durable"
	"roost/images/sleep"
	"roost/pxe/client4"
)

// A controller's address is static, because certificates and the store name it. It may have come from the router's
// DHCP server all the same, which would give it away when the lease ends. So a controller asks for the lease of the
// address behind its default route, and keeps renewing it. Only the server's answer shows whether the address is in its
// pool, so this needs no setting, and covers every kind of installation and those of earlier releases.
//
// The address is lost if another machine uses it, or if the server that granted it has moved to another subnet. The
// host then keeps it, and also takes one by DHCP, which carries the default route. A refusal alone changes nothing:
// the admin may have taken the address out of the pool, and other machines may admit the host by that address.
//
// Rejected: the DHCP client of systemd-networkd for the renewal. It would accept any address, and it removes the static
// one when a lease of the same address ends.
const (
	leaseFile = "config.lease.json"

	// LeaseSource is the source of the conditions of [Agent.KeepLease].
	LeaseSource = "lease"

	replyWait     = 5 * time.Second  // a server may first ping an address for 3 s
	leaseInterval = time.Minute      // pause between probes for a conflict, and before a failed renewal is repeated
	askInterval   = 15 * time.Minute // pause between requests for an address that no server grants
	maxRenewal    = time.Hour        // a router may lose its leases when it restarts
)

// leaseState is what a host knows about the lease of its address.
type leaseState struct {
	Address string `json:"address"`
	Granted bool   `json:"granted,omitempty"` // a server has once leased it to this host
	Moved   bool   `json:"moved,omitempty"`   // since then, the last answer was an offer in another subnet
	Lost    bool   `json:"lost,omitempty"`    // the host uses the fallback
}

// leaseKeeper is the loop of [Agent.KeepLease].
type leaseKeeper struct {
	agent *Agent
	wait  time.Duration // timeout for each reply

	state   leaseState
	refused bool      // the last answer did not grant the address
	due     time.Time // time of the next request
}

// KeepLease renews the DHCP lease of the host's static address, if it has one, until ctx ends. It needs Network.
func (a *Agent) KeepLease(ctx context.Context) error {
	k := a.newLeaseKeeper()
	for k.review(ctx); sleep.For(ctx, leaseInterval); {
		k.review(ctx)
	}
	return nil
}

func (a *Agent) newLeaseKeeper() *leaseKeeper {
	k := &leaseKeeper{agent: a, wait: replyWait}
	if _, err := durable.ReadJSON(a.State.Read, leaseFile, &k.state); err != nil {
		a.Log.Warn("cannot read the state of the DHCP lease", "error", err)
	}
	if k.state.Lost { // the files of the fallback may remain from before a restart of the daemon
		a.mu.Lock()
		defer a.mu.Unlock()
		a.lostAddress = unknownAddress
	}
	return k
}

// unknownAddress differs from every result of a review.
const unknownAddress = "unknown"

func (k *leaseKeeper) review(ctx context.Context) {
	c := k.agent.confirmed()
	if c == nil {
		return
	}
	address := routedAddress(c)
	next := k.state
	if next.Address != address.String() {
		next = leaseState{Address: address.String()}
		k.refused = false
		k.due = time.Time{}
	}
	var cause error
	var conditions []api.Condition
	// If the site is the DHCP server, an address that it does not lease would fill its log with refusals.
	if address.IsValid() && (next.Granted || c.Flat().PXE != "dhcp") {
		link := linkWith(address)
		if link == nil { // it has no carrier yet
			return
		}
		if !time.Now().Before(k.due) {
			next = k.renew(ctx, link, address, next)
		}
		cause = k.loss(ctx, address, next)
		if cause != nil {
			conditions = append(conditions, k.agent.lostAlarm(c, link, address, cause))
		}
	}
	next.Lost = cause != nil
	if ctx.Err() != nil {
		return
	}
	k.record(next)
	k.agent.fallBack(ctx, next)
	k.agent.Reconcile(LeaseSource, conditions)
}

// renew asks for the lease, schedules the next request, and returns the new state. Silence changes no verdict.
func (k *leaseKeeper) renew(ctx context.Context, link *net.Interface, address netip.Addr, s leaseState) leaseState {
	after, err := client4.Renew(ctx, *link, address, k.wait)
	moved := errors.Is(err, client4.ErrOtherSubnet)
	switch {
	case err == nil:
		k.refused = false
		s.Granted = true
		s.Moved = false
	case moved || errors.Is(err, client4.ErrRefused):
		if s.Granted && !k.refused {
			k.agent.Log.Warn("cannot renew the DHCP lease", "address", address, "error", err)
		}
		k.refused = true
		s.Moved = s.Granted && moved // an address that an admin chose may share its link with another subnet
	}
	if (!s.Granted || k.refused) && !s.Lost && !s.Moved {
		after = askInterval
	}
	k.due = time.Now().Add(min(after, maxRenewal))
	return s
}

// loss returns the reason why the address is lost, or nil.
func (k *leaseKeeper) loss(ctx context.Context, address netip.Addr, s leaseState) error {
	switch {
	case s.Moved:
		return fmt.Errorf("the DHCP server no longer serves the subnet of the address %s", address)
	case s.Granted || s.Lost || k.refused:
		return k.agent.Network.Probe(ctx, []netip.Addr{address})
	}
	return nil // there is no DHCP server to fall back to
}

// record stores a changed state. A host that has never had a lease needs no file.
func (k *leaseKeeper) record(next leaseState) {
	before := k.state
	k.state = next
	if next == before || !next.Granted && !next.Lost && !before.Granted && !before.Lost {
		return
	}
	k.agent.Log.Info("the DHCP lease has changed", "address", next.Address, "granted", next.Granted, "lost", next.Lost)
	if err := k.agent.save(leaseFile, next); err != nil {
		k.agent.Log.Warn("cannot store the state of the DHCP lease", "error", err)
	}
}

// confirmed returns the configuration in use, or nil if there is none or its network is on trial.
func (a *Agent) confirmed() *spec.Config {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.trial != nil {
		return nil
	}
	return a.applied
}

// fallBack starts or ends the fallback to DHCP. The next review repeats a failed attempt.
func (a *Agent) fallBack(ctx context.Context, s leaseState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	lost := ""
	if s.Lost {
		lost = s.Address
	}
	if lost == a.lostAddress || a.trial != nil {
		return
	}
	a.lostAddress = lost
	if err := a.apply(ctx, a.applied); err != nil {
		a.Log.Error("cannot change the fallback to DHCP", "error", err)
		a.lostAddress = unknownAddress
	}
}

func (a *Agent) lostAlarm(c *spec.Config, link *net.Interface, address netip.Addr, cause error) api.Condition {
	kind, _ := catalogue.Of(c.Alarms, "address-lost")
	return api.Condition{
		Kind: kind.ID, Entity: "host/" + a.Host + "/link/" + link.Name, Severity: api.Severity(kind.Severity),
		Text: fmt.Sprintf("%s: %v; reserve %s for %s in the router", c.Hostname, cause, address, link.HardwareAddr),
	}
}

// routedAddress returns the static IPv4 address from which a host reaches its gateway. It is invalid if there is none,
// if its link uses DHCP anyway, or if the site's own DHCP server has reserved it.
func routedAddress(c *spec.Config) netip.Addr {
	for _, i := range c.Flat().Interfaces {
		gateway, err := netip.ParseAddr(i.Gateway)
		if err != nil || !gateway.Is4() || i.DHCP || i.Kept {
			continue
		}
		for _, p := range i.Prefixes() {
			if p.Contains(gateway) {
				return p.Addr()
			}
		}
	}
	return netip.Addr{}
}

// linkWith returns the Ethernet link that has an address, or nil.
func linkWith(address netip.Addr) *net.Interface {
	links, _ := net.Interfaces() // the next review tries again
	for _, link := range links {
		own, _ := link.Addrs()
		has := slices.ContainsFunc(own, func(a net.Addr) bool {
			prefix, err := netip.ParsePrefix(a.String())
			return err == nil && prefix.Addr() == address
		})
		if has && len(link.HardwareAddr) == 6 {
			return &link
		}
	}
	return nil
}

// fallbackMetric ranks the static default route below that from DHCP, which has 1024.
const fallbackMetric = 2048

// fallbackSection follows the other settings of a link with a lost address. Its lease has another client identifier, so
// that the host can regain the former one. It declines an address in use, because some servers ignore identifiers.
const fallbackSection = "\n[DHCPv4]\nClientIdentifier=duid\nSendDecline=yes\nSendRelease=no\nUseMTU=no\n"

// hasLost reports whether the lost address of a configuration is among some.
func hasLost(c *spec.Config, addresses []netip.Prefix) bool {
	return slices.ContainsFunc(addresses, func(p netip.Prefix) bool { return p.Addr().String() == c.LostAddress })
}

// fallbackInterface returns the settings of an interface that has a lost address.
func fallbackInterface(i spec.Interface) string {
	var route string
	if i.Gateway != "" {
		route = fmt.Sprintf("\n[Route]\nGateway=%s\nMetric=%d\n", i.Gateway, fallbackMetric)
	}
	i.DHCP = true
	i.Gateway = ""
	return network(&i, nil) + route + fallbackSection
}

// fallbackLink returns the settings of a link that has a lost address.
func fallbackLink(l spec.Link, links spec.Links) string {
	l.DHCP4 = true
	l.Routes = slices.Clone(l.Routes)
	for n, r := range l.Routes {
		if to := r.Destination(); to.Bits() == 0 && to.Addr().Is4() {
			l.Routes[n].Metric += fallbackMetric
		}
	}
	return linkNetwork(&l, links, nil) + fallbackSection
}
