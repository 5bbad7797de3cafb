// Package leases stores the boot server's DHCP leases in the site's store, so that after a failover the next active
// controller does not assign the same address to another machine.
//
// There is one record per address, and the boot server replies to a machine only after the record is committed.
// Loading the leases writes a new fencing token. A boot server that loaded them earlier can then no longer commit, so
// it sends no more replies.
//
// Rejected: one record per machine, because two records could then hold the same address.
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

// batch is the number of leases in one commit.
const batch = 100

// Records implements [lease.Records] for one boot server.
type Records struct {
	store *store.Store
	log   *slog.Logger
	token string // fencing token from Load
}

// New returns the leases in a store.
func New(s *store.Store, log *slog.Logger) *Records { return &Records{store: s, log: log} }

// record is a stored lease, keyed by its address.
type record struct {
	Address netip.Addr  `json:"address"`
	Machine string      `json:"machine"` // client key in hexadecimal; usually the MAC address
	State   lease.State `json:"state"`
	Until   time.Time   `json:"until"`
	Host    string      `json:"host,omitempty"`   // host name that the machine sent
	Change  string      `json:"change,omitempty"` // orders the changes
}

func table() store.Table[record] { return store.TableOf[record]("lease") }

// tokens holds one object: the fencing token of the current boot server.
func tokens() store.Table[string] { return store.TableOf[string]("bootserver") }

const current = "current"

// Load fences earlier boot servers, and returns the leases in the order of their last change.
func (r *Records) Load(ctx context.Context) ([]lease.Lease, error) {
	var all []*record
	_, err := r.store.Update(ctx, func(tx *store.Tx) error {
		all = table().List(tx)
		r.token = tx.NextID()
		tokens().PutAs(tx, current, &r.token)
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b *record) int { return strings.Compare(a.Change, b.Change) })
	out := make([]lease.Lease, 0, len(all))
	for _, stored := range all {
		machine, err := hex.DecodeString(stored.Machine)
		if err != nil || !stored.Address.IsValid() {
			r.log.Warn("ignoring a damaged lease", "address", stored.Address, "machine", stored.Machine)
			continue
		}
		out = append(out, lease.Lease{
			Address: stored.Address, Key: lease.Key(machine), State: stored.State, Until: stored.Until,
			Host: stored.Host,
		})
	}
	return out, nil
}

// Save commits leases.
func (r *Records) Save(ctx context.Context, changed []lease.Lease) error {
	for chunk := range slices.Chunk(changed, batch) {
		_, err := r.store.Update(ctx, func(tx *store.Tx) error {
			if token := tokens().Get(tx, current); token == nil || *token != r.token {
				return errors.New("another boot server has taken over")
			}
			for _, l := range chunk {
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
