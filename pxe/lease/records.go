package lease

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Records persists leases, for example in a database that several boot servers share. Its methods are not called
// concurrently. If the records are shared, Save must fail once another server has loaded them.
type Records interface {
	// Load returns the saved leases in the order of their changes. The last lease for an address or machine wins.
	Load(ctx context.Context) ([]Lease, error)
	// Save returns nil once all leases in changed, which may be empty, are durable. After an error, each may or may
	// not have been saved.
	Save(ctx context.Context, changed []Lease) error
}

// recordsTimeout limits each call to Records. A client has retried by then.
const recordsTimeout = 4 * time.Second

// newest removes leases that a later one in the list supersedes.
func newest(leases []Lease) []Lease {
	seen := map[netip.Addr]bool{}
	out := leases[:0:0]
	for _, l := range slices.Backward(leases) {
		if !seen[l.Address] {
			seen[l.Address] = true
			out = append(out, l)
		}
	}
	slices.Reverse(out)
	return out
}

// migrate copies the leases that are newer in the log to the records. It keeps the log while any of its leases is
// live, because an earlier release may need it after a rollback.
func migrate(ctx context.Context, log *journal, to Records, now time.Time) error {
	leases, err := log.Load(ctx)
	if err != nil || len(leases) == 0 {
		return err
	}
	have, err := to.Load(ctx)
	if err != nil {
		return err
	}
	until := map[netip.Addr]time.Time{}
	live := false
	for _, l := range have {
		until[l.Address] = l.Until
	}
	leases = slices.DeleteFunc(newest(leases), func(l Lease) bool {
		live = live || l.State != Released && now.Before(l.Until)
		known, ok := until[l.Address]
		return ok && !known.Before(l.Until)
	})
	if err := to.Save(ctx, leases); err != nil || live {
		return err
	}
	return log.remove()
}

// remove deletes the log.
func (j *journal) remove() error {
	names, err := j.logs()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := j.medium.Remove(name); err != nil && !isNotExist(err) {
			return fmt.Errorf("cannot remove lease log: %w", err)
		}
	}
	return nil
}
