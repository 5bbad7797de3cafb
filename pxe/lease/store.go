package lease

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"roost/images/durable"
)

// ErrTaken is what Bind returns when the address is not the client's to have: another machine holds it, it is in
// quarantine, reserved, or not in the range. A DHCP server answers it with NAK.
var ErrTaken = errors.New("address is not available to this client")

// Config says what a store gives out and where it remembers it.
type Config struct {
	Ranges     []Range        // one per network served; calls name a range by its index
	Hold       time.Duration  // how long an offer keeps its address without being taken; 0 = 30 s
	Quarantine time.Duration  // how long a declined address rests; 0 = 10 min
	Longest    time.Duration  // of any lease; later ends come from a wrong clock, and are cut; 0 = no limit
	Medium     durable.Medium // directory of the log, used by this store alone; nil = remember in memory only
	Compact    int64          // bytes of log that are worth a rewrite when three quarters of them are stale; 0 = 4 MiB
	Records    Records        // keep the leases in place of a log; what the log at Medium still has moves there
	Log        *slog.Logger   // nil = discard
}

// Store gives out addresses. Its methods are safe for concurrent use and do not block on the disk. Run must run for
// bindings to become durable.
type Store struct {
	config  Config
	records Records // nil: memory only

	mu      sync.Mutex
	blocks  []*block
	limit   time.Time     // latest end of a lease, as of the last call of clamp
	changed []Lease       // not yet saved
	waiting []func(error) // whom to tell when they are safe
	wake    chan struct{} // holds one token while there is something to save
}

// Open returns a store with the leases that were kept.
func Open(config Config) (*Store, error) {
	if config.Hold == 0 {
		config.Hold = 30 * time.Second
	}
	if config.Quarantine == 0 {
		config.Quarantine = 10 * time.Minute
	}
	if config.Compact == 0 {
		config.Compact = 4 << 20
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	s := &Store{config: config, records: config.Records, wake: make(chan struct{}, 1)}
	for _, r := range config.Ranges {
		b, err := newBlock(r)
		if err != nil {
			return nil, err
		}
		s.blocks = append(s.blocks, b)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if config.Medium != nil {
		log := &journal{medium: config.Medium, snapshot: s.snapshot, compact: config.Compact, log: config.Log}
		if s.records == nil {
			s.records = log
		} else if err := move(ctx, log, s.records, time.Now()); err != nil {
			return nil, fmt.Errorf("cannot take over the lease log: %w", err)
		}
	}
	if s.records == nil {
		return s, nil
	}
	leases, err := s.records.Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot read leases: %w", err)
	}
	s.load(leases)
	if err := s.records.Save(ctx, nil); err != nil {
		return nil, fmt.Errorf("cannot write leases: %w", err)
	}
	return s, nil
}

// load applies leases in the order in which they changed.
func (s *Store) load(leases []Lease) {
	foreign := 0
	for _, l := range leases {
		if b := s.home(l.Address, l.Key); b != nil {
			b.set(l)
		} else {
			foreign++
		}
	}
	if foreign > 0 {
		s.config.Log.Warn("leases outside the configured ranges were left out", "leases", foreign)
	}
}

// home finds the block that an address of the log belongs to.
func (s *Store) home(address netip.Addr, key Key) *block {
	for _, b := range s.blocks {
		if b.reserved[key] == address || b.covers(address, "") {
			return b
		}
	}
	return nil
}

// snapshot returns the live content as lines. Offers are not in it.
func (s *Store) snapshot() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	var former, lines []byte
	for _, b := range s.blocks {
		for _, e := range b.byAddress {
			switch {
			case e.State == Offered:
			case b.byKey[e.Key] != e: // comes first: the last line of a machine says what it has
				former = appendRecord(former, &e.Lease)
			default:
				lines = appendRecord(lines, &e.Lease)
			}
		}
	}
	return append(former, lines...)
}

// Offer picks an address for key and holds it for a short time. want is the address the client would like, or zero.
// False means that the range is exhausted (or the client's reservation in quarantine).
func (s *Store) Offer(now time.Time, index int, key Key, want netip.Addr) (netip.Addr, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clamp(now)
	b := s.blocks[index]
	address, ok := b.choose(now, key, want)
	if !ok {
		return netip.Addr{}, false
	}
	if e := b.byAddress[address]; e != nil && e.Key == key && e.State == Bound && now.Before(e.Until) {
		return address, true // a live lease is more than an offer
	}
	b.set(Lease{Address: address, Key: key, State: Offered, Until: now.Add(s.config.Hold)})
	return address, true
}

// Hold keeps an address out of use for as long as the store lives: it is the server's own. The one held before becomes
// free.
func (s *Store) Hold(index int, address netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.blocks[index]; b.covers(address, own) {
		b.set(Lease{Address: address, Key: own, State: Offered, Until: time.Unix(1<<40, 0)})
	}
}

// Withdraw ends the hold of an offer that the client did not take.
func (s *Store) Withdraw(now time.Time, index int, key Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.blocks[index]
	if e := b.byKey[key]; e != nil && e.State == Offered {
		b.set(Lease{Address: e.Address, Key: key, State: Released, Until: now})
	}
}

// Bind gives l.Address to l.Key until l.Until, renewing what it has or claiming what is free. On ErrTaken nothing has
// changed and done is not called. Otherwise done is called exactly once, from another goroutine when there is a log:
// with nil when the binding is durable, else with the reason; in that case the client must not be told it has the
// address.
func (s *Store) Bind(now time.Time, index int, l Lease, done func(error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clamp(now)
	b := s.blocks[index]
	if !b.available(now, l.Address, l.Key) {
		return ErrTaken
	}
	l.State = Bound
	l.Until = l.Until.Truncate(time.Second).Add(time.Second)
	s.record(b.set(l), done)
	return nil
}

// Extend lets the live lease on address, if there is one, last until a later time.
func (s *Store) Extend(now time.Time, address netip.Addr, until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.blocks {
		if e := b.byAddress[address]; e != nil && e.State == Bound && now.Before(e.Until) && e.Until.Before(until) {
			l := e.Lease
			l.Until = until.Truncate(time.Second).Add(time.Second)
			s.record(b.set(l), nil)
		}
	}
}

// Release ends the lease of key on address, if it has one. The machine gets the same address again while nobody needs
// it.
func (s *Store) Release(now time.Time, index int, address netip.Addr, key Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.blocks[index]
	e := b.byAddress[address]
	if e == nil || e.Key != key || e.State == Declined || e.State == Released {
		return false
	}
	s.record(b.set(Lease{Address: address, Key: key, State: Released, Until: now, Host: e.Host}), nil)
	return true
}

// Decline puts address in quarantine because key, to whom it was offered or bound, found it in use.
func (s *Store) Decline(now time.Time, index int, address netip.Addr, key Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.blocks[index]
	e := b.byAddress[address]
	if e == nil || e.Key != key || e.State == Declined {
		return false
	}
	s.record(b.set(Lease{Address: address, Key: key, State: Declined, Until: now.Add(s.config.Quarantine)}), nil)
	return true
}

// record queues what e is now to be saved. The caller holds mu.
func (s *Store) record(e *entry, done func(error)) {
	if s.records == nil {
		if done != nil {
			done(nil)
		}
		return
	}
	s.changed = append(s.changed, e.Lease)
	if done != nil {
		s.waiting = append(s.waiting, done)
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Holder returns the live lease on address, in any range.
func (s *Store) Holder(now time.Time, address netip.Addr) (Lease, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.blocks {
		if e := b.byAddress[address]; e != nil && e.State == Bound && now.Before(e.Until) {
			return e.Lease, true
		}
	}
	return Lease{}, false
}

// Known returns what the range remembers of key, live or not.
func (s *Store) Known(index int, key Key) (Lease, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.blocks[index].byKey[key]; e != nil {
		return e.Lease, true
	}
	return Lease{}, false
}

// Free returns how many addresses of the range are left for machines without a reservation.
func (s *Store) Free(now time.Time, index int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clamp(now)
	b := s.blocks[index]
	n := len(b.free)
	for _, e := range b.ends {
		if e.free(now) {
			n++
		}
	}
	return n
}

// Leases returns every address that is not plainly free, by address.
func (s *Store) Leases(now time.Time) []Lease {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []Lease
	for _, b := range s.blocks {
		for _, e := range b.byAddress {
			if !e.free(now) {
				all = append(all, e.Lease)
			}
		}
	}
	slices.SortFunc(all, func(a, b Lease) int { return a.Address.Compare(b.Address) })
	return all
}

// Run saves bindings until ctx ends; then it saves what is pending and returns. It fails only when its log does not
// take that last write. Records may refuse it, for another server's turn has come; no client was told of it.
func (s *Store) Run(ctx context.Context) error {
	if s.records == nil {
		<-ctx.Done()
		return nil
	}
	for {
		select {
		case <-ctx.Done():
			err := s.flush()
			if log, ok := s.records.(*journal); ok {
				return errors.Join(err, log.Close())
			}
			return nil
		case <-s.wake:
			if err := s.flush(); err != nil {
				s.config.Log.Error("leases cannot be made durable; clients get no answer", "error", err)
			}
		}
	}
}

// flush saves what changed and tells those who wait. What could not be saved is saved with the next change.
func (s *Store) flush() error {
	s.mu.Lock()
	changed, waiting := s.changed, s.waiting
	s.changed, s.waiting = nil, nil
	s.mu.Unlock()
	if len(changed) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := s.records.Save(ctx, changed)
	if err != nil {
		s.mu.Lock()
		s.changed = newest(append(changed, s.changed...))
		s.mu.Unlock()
	}
	for _, done := range waiting {
		done(err)
	}
	return err
}
