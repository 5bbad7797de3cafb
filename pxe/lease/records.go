package lease

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Records keep leases beyond the life of a process, for example in a database that several boot servers share. They are
// asked one thing at a time. Where servers share them, Save must fail once another server has loaded them.
type Records interface {
	// Load returns what was saved, in the order of the changes: of two leases of one address or machine, the last
	// holds.
	Load(ctx context.Context) ([]Lease, error)
	// Save returns nil when all these leases will be loaded from now on. After an error each may be or not. There may
	// be none.
	Save(ctx context.Context, changed []Lease) error
}

// patience is how long records may take to answer. By then a client has asked again.
const patience = 4 * time.Second

// newest leaves out what a later lease in the list replaces.
func newest(leases []Lease) []Lease {
	seen, out := map[netip.Addr]bool{}, leases[:0:0]
	for _, l := range slices.Backward(leases) {
		if !seen[l.Address] {
			seen[l.Address] = true
			out = append(out, l)
		}
	}
	slices.Reverse(out)
	return out
}

// move copies into records what a log knows better. The log stays as long as one of its leases lasts: a release before
// this one may be started again and go on with it.
func move(ctx context.Context, log *journal, to Records, now time.Time) error {
	leases, err := log.Load(ctx)
	if err != nil || len(leases) == 0 {
		return err
	}
	have, err := to.Load(ctx)
	if err != nil {
		return err
	}
	until, live := map[netip.Addr]time.Time{}, false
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
