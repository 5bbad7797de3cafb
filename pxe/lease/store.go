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

// ErrTaken is returned by Bind if the address is leased to another machine, quarantined, reserved or out of range. A
// DHCP server responds with a NAK.
var ErrTaken = errors.New("address is not available to this client")

// Config configures a Store.
type Config struct {
	Ranges     []Range        // one per network served; calls name a range by its index
	Hold       time.Duration  // how long an offer reserves its address; 0 = 30 s
	Quarantine time.Duration  // how long a declined address is withheld; 0 = 10 min
	Longest    time.Duration  // maximum lease time; clamps leases from a wrong clock; 0 = no limit
	Medium     durable.Medium // log directory, exclusive to this store; nil = memory only
	Compact    int64          // minimum log size in bytes for compaction; 0 = 4 MiB
	Records    Records        // replaces the log; leases still in Medium are migrated
	Log        *slog.Logger   // nil = discard
}

// Store allocates addresses. Its methods are safe for concurrent use and do not block on the disk. Bindings become
// durable only while Run is running.
type Store struct {
	config  Config
	records Records // nil: memory only

	mu      sync.Mutex
	blocks  []*block
	limit   time.Time     // latest end of a lease, as of the last call of clamp
	changed []Lease       // not yet saved
	waiting []func(error) // callbacks to run once they are durable
	wake    chan struct{} // holds one token while there is something to save
}

// Open returns a store with the persisted leases.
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
	ctx, cancel := context.WithTimeout(context.Background(), recordsTimeout)
	defer cancel()
	if config.Medium != nil {
		log := &journal{medium: config.Medium, snapshot: s.snapshot, compact: config.Compact, log: config.Log}
		if s.records == nil {
			s.records = log
		} else if err := migrate(ctx, log, s.records, time.Now()); err != nil {
			return nil, fmt.Errorf("cannot migrate the lease log: %w", err)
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
		if b := s.blockFor(l.Address, l.Key); b != nil {
			b.set(l)
		} else {
			foreign++
		}
	}
	if foreign > 0 {
		s.config.Log.Warn("ignored leases outside the configured ranges", "leases", foreign)
	}
}

// blockFor returns the block that a persisted lease belongs to, or nil.
func (s *Store) blockFor(address netip.Addr, key Key) *block {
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
			case b.byKey[e.Key] != e: // written first, because a machine's last line wins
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
		return address, true // do not downgrade a live lease to an offer
	}
	b.set(Lease{Address: address, Key: key, State: Offered, Until: now.Add(s.config.Hold)})
	return address, true
}

// Hold reserves the server's own address for the lifetime of the store, and frees the previous one.
func (s *Store) Hold(index int, address netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.blocks[index]; b.covers(address, own) {
		b.set(Lease{Address: address, Key: own, State: Offered, Until: time.Unix(1<<40, 0)})
	}
}

// Withdraw releases an offer that the client did not accept.
func (s *Store) Withdraw(now time.Time, index int, key Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.blocks[index]
	if e := b.byKey[key]; e != nil && e.State == Offered {
		b.set(Lease{Address: e.Address, Key: key, State: Released, Until: now})
	}
}

// Bind leases l.Address to l.Key until l.Until, either renewing a lease or claiming a free address. On ErrTaken
// nothing changes and done is not called. Otherwise done is called exactly once, from another goroutine if leases are
// persisted. It receives nil when the binding is durable. If it receives an error, the client must not get an ACK.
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

// Extend extends the live lease on address, if there is one.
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

// Release ends the lease of key on address, if it has one. The machine gets the same address again unless another
// machine needs it.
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

// record queues the current state of e to be saved. The caller holds mu.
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

// Known returns the latest lease of key in the range, even if it has expired.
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

// Leases returns the leases of all addresses that are not free, sorted by address.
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

// Run saves bindings until ctx is done, then saves the pending ones and returns. It fails only if that last write to
// the log fails. Shared Records may reject the write because another server has taken over, which is harmless: no
// client has received an ACK for it.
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
				s.config.Log.Error("cannot persist leases; clients get no reply", "error", err)
			}
		}
	}
}

// flush saves the changes and runs the waiting callbacks. Failed changes are retried with the next change.
func (s *Store) flush() error {
	s.mu.Lock()
	changed := s.changed
	waiting := s.waiting
	s.changed = nil
	s.waiting = nil
	s.mu.Unlock()
	if len(changed) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), recordsTimeout)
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
