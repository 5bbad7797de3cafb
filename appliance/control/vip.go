package control

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"roost/appliance/linux/vip"
	"roost/appliance/store"
)

// ownership lists the virtual IPs that an active controller has held without a conflict. After a failover, only these
// are taken over without probing.
type ownership struct {
	Schema    int          `json:"schema"` // 1
	Addresses []netip.Addr `json:"addresses"`
	Pool      []netip.Addr `json:"pool,omitempty"` // addresses of load balancers
}

func ownerships() store.Table[ownership] { return store.TableOf[ownership]("address-ownership") }

// siteAddresses holds the site's virtual IPs while this controller is active.
type siteAddresses struct {
	*vip.Holder
	pool  *vip.Pool // addresses of load balancers
	store *store.Store
	log   *slog.Logger
}

// run holds the addresses until ctx ends, and keeps the ownership record up to date.
func (a *siteAddresses) run(ctx context.Context) error {
	record := &ownership{}
	err := a.store.LocalView(ctx, func(tx *store.Tx) error {
		record = cmp.Or(ownerships().Get(tx, "site"), record)
		return nil
	})
	if err != nil {
		a.log.Warn("cannot read which addresses the site owns; probing them first", "error", err)
	}
	a.Inherit(record.Addresses)
	a.pool.Inherit(record.Pool)
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { a.pool.Run(ctx) })
	group.Go(func() {
		var written *ownership
		a.store.Follow(ctx, nil, 0, time.Second, func(ctx context.Context) { written = a.record(ctx, written) })
	})
	return a.Run(ctx)
}

// record writes the ownership if it differs from written. It returns the stored value, or nil after a failure.
func (a *siteAddresses) record(ctx context.Context, written *ownership) *ownership {
	next := &ownership{Schema: 1, Addresses: a.Owned(), Pool: a.pool.Owned()}
	if written != nil && slices.Equal(written.Addresses, next.Addresses) && slices.Equal(written.Pool, next.Pool) {
		return written
	}
	_, err := a.store.Update(ctx, func(tx *store.Tx) error { ownerships().PutAs(tx, "site", next); return nil })
	if err != nil {
		if ctx.Err() == nil {
			a.log.Warn("cannot record which addresses the site owns", "error", err)
		}
		return nil
	}
	return next
}
