package vip

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// poolInspection is how often the interface of a pool's address is inspected. Each renewal restores a removed address.
const poolInspection = 10 * time.Second

// Pool holds a set of addresses while Run is running, with the promises of a [Holder]. The addresses are independent:
// a conflict or a change of one does not affect the others.
type Pool struct {
	holder  *Holder
	changed chan struct{} // signals a new member

	mu      sync.Mutex             // guards members
	members map[netip.Addr]*family // includes former ones, which have no prefix
}

// NewPool returns a pool that has no addresses yet.
func NewPool(log *slog.Logger) *Pool {
	return &Pool{
		holder: &Holder{log: log, pooled: true}, changed: make(chan struct{}, 1), members: map[netip.Addr]*family{},
	}
}

// Configure sets the addresses. It may be called at any time, even while Run is not running.
func (p *Pool) Configure(addresses []netip.Addr) {
	for address, f := range p.with(addresses) {
		if slices.Contains(addresses, address) {
			f.set(netip.PrefixFrom(address, address.BitLen()))
		} else {
			f.set(netip.Prefix{})
		}
	}
}

// Inherit is like [Holder.Inherit].
func (p *Pool) Inherit(owned []netip.Addr) {
	for address, f := range p.with(owned) {
		if slices.Contains(owned, address) {
			f.own(address)
		} else {
			f.own(netip.Addr{})
		}
	}
}

// with adds members, and returns all.
func (p *Pool) with(addresses []netip.Addr) map[netip.Addr]*family {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, address := range addresses {
		if p.members[address] == nil {
			p.members[address] = &family{changed: make(chan struct{})}
			select {
			case p.changed <- struct{}{}:
			default:
			}
		}
	}
	return maps.Clone(p.members)
}

// Owned is like [Holder.Owned]. The result is sorted.
func (p *Pool) Owned() (owned []netip.Addr) {
	for address, f := range p.with(nil) {
		if f.owns().IsValid() {
			owned = append(owned, address)
		}
	}
	slices.SortFunc(owned, netip.Addr.Compare)
	return owned
}

// Err returns the reason why the lowest of the failed addresses is not held, or nil.
func (p *Pool) Err() error {
	var errs []error
	members := p.with(nil)
	for _, address := range slices.SortedFunc(maps.Keys(members), netip.Addr.Compare) {
		if err := members[address].lastError(); err != nil {
			errs = append(errs, err)
		}
	}
	switch len(errs) {
	case 0:
		return nil
	case 1:
		return errs[0]
	}
	return fmt.Errorf("%w; and %d more", errs[0], len(errs)-1)
}

// Run holds the addresses until ctx ends, and removes them before it returns. Failures are retried; see [Pool.Err].
func (p *Pool) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	for followed := map[netip.Addr]bool{}; ctx.Err() == nil; {
		for address, f := range p.with(nil) {
			if !followed[address] {
				followed[address] = true
				group.Go(func() { p.holder.follow(ctx, f) })
			}
		}
		select {
		case <-ctx.Done():
		case <-p.changed:
		}
	}
}
