// Package leases keeps the addresses that the boot server gives out in the site's store, so that the next active
// controller gives none of them to another machine.
//
// There is one record for each address, and a boot server answers a machine after it is committed. Whoever loads the
// leases takes the turn: from then on nobody can commit who loaded them before, so no answer of theirs goes out.
//
// Rejected: one record for each machine, for then two of them could name one address.
package leases

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"roost/appliance/store"
	"roost/pxe/lease"
)

// batch is how many leases are committed at once.
const batch = 100

// Records implements [lease.Records] for one boot server.
type Records struct {
	store *store.Store
	log   *slog.Logger
	turn  string // since Load
}

// New returns the leases in a store.
func New(s *store.Store, log *slog.Logger) *Records { return &Records{store: s, log: log} }

// record is a lease in the store, under its address.
type record struct {
	Address netip.Addr  `json:"address"`
	Machine string      `json:"machine"` // its key in hexadecimal; that of most is their MAC address
	State   lease.State `json:"state"`
	Until   time.Time   `json:"until"`
	Host    string      `json:"host,omitempty"`   // as the machine calls itself
	Change  string      `json:"change,omitempty"` // sorts after those of earlier changes
}

func table() store.Table[record] { return store.PerHost[record]("lease") }

// turns holds one object, which says whose turn it is.
func turns() store.Table[string] { return store.PerHost[string]("bootserver") }

const current = "current"

// Load takes the turn and returns the leases in the order in which they changed.
func (r *Records) Load(ctx context.Context) ([]lease.Lease, error) {
	var all []*record
	_, err := r.store.Update(ctx, func(tx *store.Tx) error {
		all, r.turn = table().List(tx), tx.NextID()
		turns().PutAs(tx, current, &r.turn)
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b *record) int { return strings.Compare(a.Change, b.Change) })
	out := make([]lease.Lease, 0, len(all))
	for _, kept := range all {
		machine, err := hex.DecodeString(kept.Machine)
		if err != nil || !kept.Address.Is4() {
			r.log.Warn("a damaged lease is left out", "address", kept.Address, "machine", kept.Machine)
			continue
		}
		out = append(out, lease.Lease{
			Address: kept.Address, Key: lease.Key(machine), State: kept.State, Until: kept.Until, Host: kept.Host,
		})
	}
	return out, nil
}

// Save commits leases.
func (r *Records) Save(ctx context.Context, changed []lease.Lease) error {
	for piece := range slices.Chunk(changed, batch) {
		_, err := r.store.Update(ctx, func(tx *store.Tx) error {
			if turn := turns().Get(tx, current); turn == nil || *turn != r.turn {
				return errors.New("another boot server has taken over")
			}
			for _, l := range piece {
				table().PutAs(tx, l.Address.String(), &record{
					Address: l.Address, Machine: hex.EncodeToString([]byte(l.Key)), State: l.State,
					Until: l.Until.UTC(), Host: l.Host, Change: tx.NextID(),
				})
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("cannot save leases: %w", err)
		}
	}
	return nil
}
