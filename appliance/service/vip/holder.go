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
)

// Holder holds the addresses of a site while its Run runs.
type Holder struct {
	log  *slog.Logger
	ipv4 wish
	ipv6 wish
}

// New returns a holder that has no addresses yet.
func New(log *slog.Logger) *Holder {
	return &Holder{log: log, ipv4: wish{changed: make(chan struct{})}, ipv6: wish{changed: make(chan struct{})}}
}

// Configure changes which addresses are held. They are those of a controller's valid configuration. It may be called
// at any time, also while Run does not run.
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

// Inherit takes the addresses that the site owned under the previous active controller. The next Run takes these at
// once, and probes for any other. It is called while Run does not run.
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

// Owned returns the addresses that were inherited or taken, and that no other machine has turned out to have since.
func (h *Holder) Owned() []netip.Addr {
	owned := []netip.Addr{h.ipv4.owns(), h.ipv6.owns()}
	return slices.DeleteFunc(owned, func(a netip.Addr) bool { return !a.IsValid() })
}

// Run holds the addresses until ctx ends, and has removed them when it returns. Nothing that goes wrong ends it: see
// Trouble.
func (h *Holder) Run(ctx context.Context) error {
	var both sync.WaitGroup
	both.Go(func() { h.follow(ctx, &h.ipv4) })
	both.Go(func() { h.follow(ctx, &h.ipv6) })
	both.Wait()
	return nil
}

// Trouble returns why an address is not held although it should be; nil when all are, or Run does not run.
func (h *Holder) Trouble() error { return errors.Join(h.ipv4.trouble(), h.ipv6.trouble()) }

// wish is the wanted address of one family.
type wish struct {
	mu      sync.Mutex    // guards the fields below
	known   bool          // it was set once
	prefix  netip.Prefix  // zero: none
	changed chan struct{} // closed when prefix is another
	owned   netip.Addr    // by the site; zero: none
	err     error
}

func (w *wish) own(address netip.Addr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.owned = address
}

func (w *wish) owns() netip.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.owned
}

func (w *wish) set(prefix netip.Prefix) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.known && w.prefix == prefix {
		return
	}
	w.known, w.prefix = true, prefix
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *wish) get() (prefix netip.Prefix, known bool, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.prefix, w.known, w.changed
}

func (w *wish) tell(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
}

func (w *wish) trouble() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// follow holds the address that is wanted of one family until ctx ends.
func (h *Holder) follow(ctx context.Context, w *wish) {
	defer w.tell(nil)
	for ctx.Err() == nil {
		prefix, known, changed := w.get()
		if known && prefix.Addr() != w.owns() {
			w.own(netip.Addr{})
		}
		current, stop := context.WithCancel(ctx)
		var holding sync.WaitGroup
		if prefix.IsValid() {
			holding.Go(func() { h.insist(current, w, prefix) })
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
		stop()
		holding.Wait()
		w.tell(nil)
	}
}

// Pauses before an address is tried again.
const (
	soon  = time.Second      // for its interface may come
	later = 10 * time.Second // for another machine has it
)

// insist holds one address until ctx ends, and begins anew when that fails.
func (h *Holder) insist(ctx context.Context, w *wish, prefix netip.Prefix) {
	questions := 0
	if !w.owns().IsValid() {
		questions = thorough
	}
	said := ""
	for {
		err := h.hold(ctx, prefix, questions, func() {
			questions, said = 0, ""
			w.own(prefix.Addr())
			w.tell(nil)
		})
		if ctx.Err() != nil {
			return
		}
		pause := soon
		var other *conflictError
		switch {
		case errors.Is(err, errLate):
			questions = brief
		case errors.As(err, &other):
			questions, pause = thorough, later
			w.own(netip.Addr{})
		}
		err = fmt.Errorf("cannot hold the site's address %s: %w", prefix.Addr(), err)
		w.tell(err)
		if err.Error() != said {
			said = err.Error()
			h.log.Warn("the site's address is not held", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// Times of a held address.
const (
	lifetime = 4 * time.Second  // after which the kernel removes it, unless it is renewed
	renewal  = time.Second / 2  // and a look whether somebody removed it
	grace    = 2 * lifetime     // after a takeover, while the kernel of the controller before may still answer for it
	review   = time.Minute      // between two questions whether another machine has it
	insists  = 10 * time.Second // within which a machine must claim it twice (DEFEND_INTERVAL of RFC 5227)
)

// announcements are when the network is told who has the address. The later ones are for whoever missed the first,
// and for those that heard a former holder in between.
var announcements = []time.Duration{
	0, 50 * time.Millisecond, 100 * time.Millisecond, time.Second, 5 * time.Second, 30 * time.Second,
}

// errLate means that another controller may have the address by now.
var errLate = errors.New("this controller was too busy to renew it in time; it looks who has it now")

// hold puts an address on its interface, and keeps it there until ctx ends or something is wrong. It calls held when
// the address is there.
func (h *Holder) hold(ctx context.Context, prefix netip.Prefix, questions int, held func()) error {
	address := prefix.Addr()
	nic, err := findInterface(prefix)
	if err != nil {
		return err
	}
	wire, err := listen(nic, address)
	if err != nil {
		return err
	}
	defer wire.close()
	if err := wire.probe(ctx, questions); err != nil || ctx.Err() != nil {
		return err
	}
	s := &stay{address: address, nic: nic, wire: wire, log: h.log}
	defer s.end()
	if err := s.begin(); err != nil {
		return err
	}
	held()
	return s.last(ctx)
}

// stay is the time in which an address is on an interface.
type stay struct {
	address netip.Addr
	nic     *nic
	wire    *wire
	log     *slog.Logger

	since     time.Time // when it was taken
	renewed   time.Time
	reviewed  time.Time
	disputed  time.Time // when another machine last claimed it
	announced []time.Duration
	from      time.Time // that announced counts from
}

func (s *stay) begin() error {
	s.since = time.Now()
	s.reviewed = s.since.Add(grace - review)
	s.announced, s.from = announcements, s.since
	if err := s.renew(s.since); err != nil {
		return err
	}
	s.log.Info("holds the site's address", "address", s.address, "interface", s.nic.name)
	return nil
}

func (s *stay) end() {
	if err := s.nic.remove(s.address); err != nil {
		s.log.Warn("the site's address stays until its lifetime ends", "address", s.address, "error", err)
	}
}

// last keeps the address until ctx ends.
func (s *stay) last(ctx context.Context) error {
	tick := time.NewTicker(renewal)
	defer tick.Stop()
	for {
		var due <-chan time.Time
		if len(s.announced) > 0 {
			due = time.After(time.Until(s.from.Add(s.announced[0])))
		}
		var err error
		select {
		case <-ctx.Done():
			return nil
		case <-due:
			err = s.announce(time.Now())
		case <-tick.C:
			err = s.renew(time.Now())
		case claim := <-s.wire.claims:
			err = s.dispute(claim, time.Now())
		case err = <-s.wire.ended:
			s.wire.ended <- err
		}
		if err != nil {
			return err
		}
	}
}

// announce makes the next announcement that is due.
func (s *stay) announce(now time.Time) error {
	if now.Sub(s.renewed) >= lifetime {
		return errLate
	}
	s.announced = s.announced[1:]
	return s.wire.announce()
}

// renew gives the address its lifetime again, and announces it anew where it was missing.
func (s *stay) renew(now time.Time) error {
	if !s.renewed.IsZero() && now.Sub(s.renewed) >= lifetime {
		return errLate
	}
	there, err := s.nic.has(s.address)
	if err == nil {
		err = s.nic.put(s.address)
	}
	if err != nil {
		return err
	}
	if !there && !s.renewed.IsZero() {
		s.log.Warn("puts the site's address back, which somebody removed", "address", s.address)
		s.announced, s.from = announcements, now
	}
	s.renewed = now
	if now.Sub(s.reviewed) >= review {
		s.reviewed = now
		return s.wire.ask()
	}
	return nil
}

// dispute answers a machine that claims the address, too. A stray packet does not cost it; a machine that answers
// when it is asked does.
func (s *stay) dispute(c claim, now time.Time) error {
	switch {
	case c.probe: // the kernel answers
		return nil
	case now.Sub(s.since) < grace:
		s.announced, s.from = announcements[1:], now
		return nil
	case !s.disputed.IsZero() && now.Sub(s.disputed) < insists:
		return &conflictError{c.by}
	}
	s.disputed = now
	return errors.Join(s.wire.announce(), s.wire.ask())
}
