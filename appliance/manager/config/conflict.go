package config

import (
	"context"
	"fmt"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"roost/appliance/linux/vip"
	"roost/appliance/spec"
)

// A host probes the static addresses that a trial adds (RFC 5227, RFC 4862): before it takes them, on the subnets that
// it is in already; throughout the trial, because a new link may forward late; and when it confirms the network.
//
// Rejected: DuplicateAddressDetection of systemd-networkd. It reports a conflict only in its log, without the other MAC
// address. It also stays active after the trial, so that any machine could take a confirmed address from a host.

// newAddresses returns the static addresses of next that previous does not have. It omits single addresses, which are
// routed and may be shared on purpose.
func newAddresses(previous, next *spec.Config) (list []netip.Addr) {
	for _, l := range next.AllLinks() {
		for _, p := range l.Prefixes() {
			if !p.IsSingleIP() && !p.Addr().IsLinkLocalUnicast() && !previous.Has(p.Addr().String()) {
				list = append(list, p.Addr())
			}
		}
	}
	return list
}

// probe fails if another machine has an address that a trial adds. t may be nil. It needs no lock.
func (a *Agent) probe(ctx context.Context, t *trial) error {
	if t == nil || a.Network == nil {
		return nil
	}
	if added := newAddresses(t.previous, t.next); len(added) > 0 {
		return a.Network.Probe(ctx, added)
	}
	return nil
}

// watchAddresses returns to the previous network at once if the one on trial has the address of another machine. The
// site may then be unreachable, so that the host would never learn the cause from a verification.
func (a *Agent) watchAddresses(ctx context.Context) {
	a.mu.Lock()
	t := a.trial
	trying := t != nil && !t.reverted && !t.resumed
	a.mu.Unlock()
	if !trying {
		return
	}
	conflict := a.probe(ctx, t)
	a.mu.Lock()
	defer a.mu.Unlock()
	if conflict != nil && a.trial == t && !t.reverted {
		t.cause = conflict.Error()
		t.timeout = 0
		a.expire(ctx)
	}
}

// Probe implements [Network].
func (k *Kernel) Probe(ctx context.Context, addresses []netip.Addr) error {
	ctx, cancel := context.WithTimeout(ctx, peersTimeout)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for _, address := range addresses {
		group.Go(func() error {
			if mac := vip.Owner(ctx, address); mac != nil {
				return fmt.Errorf("the machine with the MAC address %s already has the address %s", mac, address)
			}
			return nil
		})
	}
	return group.Wait()
}
