package vip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"roost/appliance/spec"
	"roost/images/sleep"
)

// Holder holds the site's virtual IPs while Run is running.
type Holder struct {
	log  *slog.Logger
	ipv4 family
	ipv6 family
	// It holds one address of a [Pool]. There are many of those, so each renewal must be cheap.
	pooled bool
}

// New returns a holder that has no addresses yet.
func New(log *slog.Logger) *Holder {
	return &Holder{log: log, ipv4: family{changed: make(chan struct{})}, ipv6: family{changed: make(chan struct{})}}
}

// Configure sets the addresses from a controller's validated configuration. It may be called at any time, even while
// Run is not running.
func (h *Holder) Configure(c *spec.Config) {
	var ipv4, ipv6 netip.Prefix
	for _, text := range c.SiteAddresses {
		if prefix := netip.MustParsePrefix(text); prefix.Addr().Is4() {
			ipv4 = prefix
		} else {
			ipv6 = prefix
		}
	}
	h.ipv4.set(ipv4)
	h.ipv6.set(ipv6)
}

// Inherit sets the addresses that the site owned under the previous active controller. The next Run takes these over
// immediately, and probes any others. It must not be called while Run is running.
func (h *Holder) Inherit(owned []netip.Addr) {
	h.ipv4.own(netip.Addr{})
	h.ipv6.own(netip.Addr{})
	for _, address := range owned {
		if address.Is4() {
			h.ipv4.own(address)
		} else {
			h.ipv6.own(address)
		}
	}
}

// Owned returns the addresses that were inherited or acquired, and have had no conflict since.
func (h *Holder) Owned() []netip.Addr {
	owned := []netip.Addr{h.ipv4.owns(), h.ipv6.owns()}
	return slices.DeleteFunc(owned, func(a netip.Addr) bool { return !a.IsValid() })
}

// Run holds the addresses until ctx ends, and removes them before it returns. Failures are retried; see [Holder.Err].
func (h *Holder) Run(ctx context.Context) error {
	var both sync.WaitGroup
	both.Go(func() { h.follow(ctx, &h.ipv4) })
	both.Go(func() { h.follow(ctx, &h.ipv6) })
	both.Wait()
	return nil
}

// Err returns the reason why a configured address is not held. It is nil if all are held, or Run is not running.
func (h *Holder) Err() error { return errors.Join(h.ipv4.lastError(), h.ipv6.lastError()) }

// family holds the desired address of one IP family, and its status.
type family struct {
	mu      sync.Mutex    // guards the fields below
	known   bool          // set has been called
	prefix  netip.Prefix  // zero: none
	changed chan struct{} // closed when prefix changes
	owned   netip.Addr    // the address that the site owns; zero: none
	err     error
}

func (f *family) own(address netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.owned = address
}

func (f *family) owns() netip.Addr {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.owned
}

func (f *family) set(prefix netip.Prefix) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known && f.prefix == prefix {
		return
	}
	f.known = true
	f.prefix = prefix
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *family) get() (prefix netip.Prefix, known bool, changed <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.prefix, f.known, f.changed
}

func (f *family) setError(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

func (f *family) lastError() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// follow holds the desired address of one family until ctx ends.
func (h *Holder) follow(ctx context.Context, f *family) {
	defer f.setError(nil)
	for ctx.Err() == nil {
		prefix, known, changed := f.get()
		if known && prefix.Addr() != f.owns() {
			f.own(netip.Addr{})
		}
		current, stop := context.WithCancel(ctx)
		var holding sync.WaitGroup
		if prefix.IsValid() {
			holding.Go(func() { h.holdWithRetry(current, f, prefix) })
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
		stop()
		holding.Wait()
		f.setError(nil)
	}
}

// Delays before the next attempt to hold an address.
const (
	retryDelay    = time.Second      // the interface may appear soon
	conflictDelay = 10 * time.Second // another machine has the address
)

// holdWithRetry holds one address until ctx ends, and starts over after a failure.
func (h *Holder) holdWithRetry(ctx context.Context, f *family, prefix netip.Prefix) {
	probes := 0
	if !f.owns().IsValid() {
		probes = fullProbes
	}
	lastLogged := ""
	for {
		err := h.hold(ctx, prefix, probes, func() {
			probes = 0
			lastLogged = ""
			f.own(prefix.Addr())
			f.setError(nil)
		})
		if ctx.Err() != nil {
			return
		}
		pause := retryDelay
		var other *conflictError
		switch {
		case errors.Is(err, errExpired):
			probes = quickProbes
		case errors.As(err, &other):
			probes = fullProbes
			pause = conflictDelay
			f.own(netip.Addr{})
		}
		err = fmt.Errorf("cannot hold %s %s: %w", h.role(), prefix.Addr(), err)
		f.setError(err)
		if err.Error() != lastLogged {
			lastLogged = err.Error()
			h.log.Warn(h.role()+" is not held", "error", err)
		}
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

func (h *Holder) role() string {
	if h.pooled {
		return "the load balancer address"
	}
	return "the site's address"
}

// Timing of a held address.
const (
	lifetime      = 4 * time.Second // lifetime of an address, after which the kernel removes it, unless it is renewed
	renewInterval = time.Second / 2 // each renewal also detects a removal
	// after a takeover, while the previous controller's kernel may still answer for it
	grace          = 2 * lifetime
	probeInterval  = time.Minute      // pause between probes for a conflict
	defendInterval = 10 * time.Second // two claims within it are a conflict (DEFEND_INTERVAL of RFC 5227)
)

// announcements is the schedule for announcing the address. The repeats are for neighbors that missed the first one,
// or that saw a packet from the previous holder in between.
var announcements = []time.Duration{
	0, 50 * time.Millisecond, 100 * time.Millisecond, time.Second, 5 * time.Second, 30 * time.Second,
}

// errExpired means that the address was not renewed in time, so another controller may have it by now.
var errExpired = errors.New("this controller was too busy to renew it in time; probing before taking it again")

// hold adds an address to its interface, and keeps it there until ctx ends or an error occurs. It calls held once the
// address is added.
func (h *Holder) hold(ctx context.Context, prefix netip.Prefix, probes int, held func()) error {
	address := prefix.Addr()
	nic, err := findInterface(prefix)
	if err != nil {
		return err
	}
	link, err := listen(nic, address)
	if err != nil {
		return err
	}
	defer link.close()
	if err := link.probe(ctx, probes); err != nil || ctx.Err() != nil {
		return err
	}
	b := &binding{address: address, subnet: prefix, nic: nic, link: link, holder: h}
	defer b.end()
	if err := b.begin(); err != nil {
		return err
	}
	held()
	return b.maintain(ctx)
}

// binding is an address while it is assigned to an interface.
type binding struct {
	address netip.Addr
	subnet  netip.Prefix
	nic     *nic
	link    *link
	holder  *Holder

	since     time.Time // time when it was acquired
	renewed   time.Time
	inspected time.Time
	probed    time.Time
	disputed  time.Time // time when another machine last claimed it
	announced []time.Duration
	from      time.Time // start of the schedule in announced
}

func (b *binding) begin() error {
	b.since = time.Now()
	b.probed = b.since.Add(grace - probeInterval)
	b.announced = announcements
	b.from = b.since
	if err := b.renew(b.since); err != nil {
		return err
	}
	b.holder.log.Info("holding "+b.holder.role(), "address", b.address, "interface", b.nic.name)
	return nil
}

func (b *binding) end() {
	if err := b.nic.remove(b.address); err != nil {
		b.holder.log.Warn(b.holder.role()+" stays until its lifetime ends", "address", b.address, "error", err)
	}
}

// maintain keeps the address until ctx ends.
func (b *binding) maintain(ctx context.Context) error {
	tick := time.NewTicker(renewInterval)
	defer tick.Stop()
	for {
		var due <-chan time.Time
		if len(b.announced) > 0 {
			due = time.After(time.Until(b.from.Add(b.announced[0])))
		}
		var err error
		select {
		case <-ctx.Done():
			return nil
		case <-due:
			err = b.announce(time.Now())
		case <-tick.C:
			err = b.renew(time.Now())
		case claim := <-b.link.claims:
			err = b.defend(claim, time.Now())
		case err = <-b.link.ended:
			b.link.ended <- err
		}
		if err != nil {
			return err
		}
	}
}

// announce sends the next scheduled announcement.
func (b *binding) announce(now time.Time) error {
	if now.Sub(b.renewed) >= lifetime {
		return errExpired
	}
	b.announced = b.announced[1:]
	return b.link.announce()
}

// renew resets the address's lifetime, and announces it again if it was missing.
func (b *binding) renew(now time.Time) error {
	if !b.renewed.IsZero() && now.Sub(b.renewed) >= lifetime {
		return errExpired
	}
	if !b.holder.pooled || now.Sub(b.inspected) >= poolInspection {
		if err := b.inspect(now); err != nil {
			return err
		}
	}
	if err := b.nic.put(b.address); err != nil {
		return err
	}
	b.renewed = now
	if now.Sub(b.probed) >= probeInterval {
		b.probed = now
		return b.link.sendProbe()
	}
	return nil
}

// inspect detects that the subnet has moved, or that the address is missing. It lists all interfaces, of which each
// pod has one.
func (b *binding) inspect(now time.Time) error {
	b.inspected = now
	if link, err := findInterface(b.subnet); err == nil && link.index != b.nic.index {
		return fmt.Errorf("its subnet has moved from %s to %s", b.nic.name, link.name)
	}
	present, err := b.nic.has(b.address)
	if err == nil && !present && !b.renewed.IsZero() {
		b.holder.log.Warn("restoring "+b.holder.role()+", which another process removed", "address", b.address)
		b.announced = announcements
		b.from = now
	}
	return err
}

// defend responds to another machine's claim to the address. One stray packet is tolerated. If the machine also
// answers a probe, the address is given up.
func (b *binding) defend(c claim, now time.Time) error {
	switch {
	case c.probe: // the kernel answers
		return nil
	case now.Sub(b.since) < grace:
		b.announced = announcements[1:]
		b.from = now
		return nil
	case !b.disputed.IsZero() && now.Sub(b.disputed) < defendInterval:
		return &conflictError{c.by}
	}
	b.disputed = now
	return errors.Join(b.link.announce(), b.link.sendProbe())
}
