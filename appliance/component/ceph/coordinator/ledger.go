package coordinator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
)

// ledger records what Roost has changed in the cluster for departures and fences, so that any coordinator can undo it.
// It is stored in the monitors' key-value store before each change.
type ledger struct {
	// Version of the last placement that was acted on. A coordinator with an older one has been replaced. Revisions
	// are comparable only within an epoch of the site.
	Epoch    int64 `json:"epoch,omitempty"`
	Revision int64 `json:"revision"`

	Blocklist []string       `json:"blocklist,omitempty"` // addresses that Roost has blocklisted
	Weights   map[string]int `json:"weights,omitempty"`   // CRUSH weights of draining OSDs, by UUID
}

const ledgerKey = "roost/departures" // frozen: stored in the cluster

// add records addresses as blocklisted, and reports whether one was new.
func (l *ledger) add(addresses []netip.Addr) (changed bool) {
	for _, a := range addresses {
		if !slices.Contains(l.Blocklist, a.String()) {
			l.Blocklist = append(l.Blocklist, a.String())
			changed = true
		}
	}
	return changed
}

func (t *Term) readLedger(ctx context.Context) (*ledger, error) {
	text, found, err := t.Client.ReadKey(ctx, ledgerKey)
	if err != nil {
		return nil, err
	}
	l := &ledger{Weights: map[string]int{}}
	if found {
		if err := json.Unmarshal([]byte(text), l); err != nil {
			return nil, fmt.Errorf("cannot read the key %s of Ceph: %w", ledgerKey, err)
		}
	}
	return l, nil
}

func (t *Term) writeLedger(ctx context.Context, l *ledger) error {
	text, err := json.Marshal(l)
	if err == nil {
		err = t.Client.WriteKey(ctx, ledgerKey, text)
	}
	return err
}

// checkLedger returns an error if a coordinator with a newer placement has taken over. A controller that was cut off
// or forgotten still takes itself for the coordinator, and would apply its outdated configuration.
func (t *Term) checkLedger(l *ledger) (epoch int64, err error) {
	epoch = t.EpochOf(t.Placement)
	if l.Epoch > epoch || l.Epoch == epoch && l.Revision > t.Placement.Revision {
		return 0, errors.New("another controller coordinates Ceph, with a newer placement than this host has")
	}
	return epoch, nil
}

// claimLedger returns the ledger, after it has recorded this coordinator's placement in it.
func (t *Term) claimLedger(ctx context.Context) (*ledger, error) {
	l, err := t.readLedger(ctx)
	if err != nil {
		return nil, err
	}
	epoch, err := t.checkLedger(l)
	if p := t.Placement; err == nil && (l.Epoch != epoch || l.Revision != p.Revision) &&
		(p.Clustered || l.Revision > 0 || len(p.Departures)+len(p.Isolations) > 0) {
		if l.Revision == 0 { // a rebuild from the OSDs loses the ledger, but keeps the blocklist
			l.Blocklist = blocklisted(p)
		}
		l.add(isolatedAddresses(t.Plan, true)) // saves a write while workloads wait
		l.Epoch = epoch
		l.Revision = p.Revision
		err = t.writeLedger(ctx, l)
	}
	return l, err
}

// blocklisted returns the addresses of the departures that have passed the blocklist.
func blocklisted(p *api.Placement) (list []string) {
	for _, d := range p.Departures {
		if d.State == api.Removing || d.State == api.Removed {
			for _, address := range addressesOf(d) {
				list = append(list, address.String())
			}
		}
	}
	return list
}

// checkCoordinator returns nil if this host may change pools and options.
func (t *Term) checkCoordinator(ctx context.Context) error {
	if !t.Placement.Clustered {
		return nil
	}
	l, err := t.readLedger(ctx)
	if err == nil {
		_, err = t.checkLedger(l)
	}
	return err
}

// coordinate runs commands that change the cluster, unless this host has been replaced as the coordinator.
func (t *Term) coordinate(ctx context.Context, commands []client.Command) error {
	if len(commands) == 0 {
		return nil
	}
	if err := t.checkCoordinator(ctx); err != nil {
		return err
	}
	for _, command := range commands {
		if err := t.Cache.Change(ctx, command); err != nil {
			return err
		}
	}
	return nil
}
