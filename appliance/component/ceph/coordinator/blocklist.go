package coordinator

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
)

// blocklister keeps the clients of departed and fenced hosts out of the cluster.
type blocklister struct {
	*Term
	markedDown, failed map[string]bool // see [handled]
}

// blocklistSeconds is how long a client stays blocklisted: ten years.
const blocklistSeconds = 10 * 365 * 24 * 60 * 60

// addressesOf returns the addresses of a departed host.
func addressesOf(d api.Departure) []netip.Addr { return parseAddresses(d.Addresses) }

func parseAddresses(texts []string) (list []netip.Addr) {
	for _, text := range texts {
		if address, err := netip.ParseAddr(text); err == nil {
			list = append(list, address.Unmap().WithZone(""))
		}
	}
	return list
}

// desiredBlocklist returns the addresses that must be blocklisted.
func desiredBlocklist(p plan.Plan) (list []netip.Addr) {
	for _, d := range p.Placement.Departures {
		if d.State != api.Draining {
			list = append(list, addressesOf(d)...)
		}
	}
	list = append(list, isolatedAddresses(p, true)...)
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

// unlisted returns the desired addresses that are not blocklisted for at least another year; none if c is nil.
func unlisted(p plan.Plan, c *client.Status) []netip.Addr {
	return slices.DeleteFunc(desiredBlocklist(p),
		func(a netip.Addr) bool { return c == nil || c.BlocklistedUntil(a).After(c.At.AddDate(1, 0, 0)) })
}

// blocklist makes the blocklist match the placement, and returns the departed hosts whose clients can reach no OSD.
// Metadata servers evict the sessions of blocklisted addresses when they receive the OSD map.
func (bl *blocklister) blocklist(ctx context.Context, l *ledger) (hosts []string, err error) {
	if err := bl.setBlocklist(ctx, l); err != nil {
		return nil, err
	}
	err = bl.isolate(ctx)
	for _, d := range bl.Placement.Departures {
		if d.State == api.Blocklisting && len(d.Addresses) > 0 {
			if err := bl.checkEpochs(ctx, d.Name); err != nil {
				return hosts, err
			}
		}
		if d.State != api.Draining {
			hosts = append(hosts, d.Host)
		}
	}
	return hosts, err
}

// setBlocklist adds the desired addresses, and removes the others that Roost has added. It leaves an entry of an
// operator alone, unless that expires within a year.
func (bl *blocklister) setBlocklist(ctx context.Context, l *ledger) error {
	desired := desiredBlocklist(bl.Plan)
	if len(desired)+len(l.Blocklist)+len(bl.Placement.Isolations) == 0 {
		return nil
	}
	c, err := bl.Cache.Recent(ctx, 0)
	if err != nil {
		return err
	}
	if l.add(slices.Concat(unlisted(bl.Plan, c), unlifted(bl.Plan, c))) {
		if err := bl.writeLedger(ctx, l); err != nil {
			return err
		}
	}
	var group errgroup.Group
	group.SetLimit(4)
	for _, a := range unlisted(bl.Plan, c) {
		group.Go(func() error { return bl.addRange(ctx, c, a) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, text := range slices.Clone(l.Blocklist) {
		a, err := netip.ParseAddr(text)
		if err != nil || slices.Contains(desired, a) {
			continue
		}
		if err := bl.checkCoordinator(ctx); err != nil { // a successor may need the entry for a newer fence
			return err
		}
		if err := bl.Cache.Change(ctx, client.UnblocklistRange(a)); err != nil {
			return err
		}
		l.Blocklist = slices.DeleteFunc(l.Blocklist, func(other string) bool { return other == text })
		if err := bl.writeLedger(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

func (bl *blocklister) addRange(ctx context.Context, c *client.Status, a netip.Addr) error {
	commands := []client.Command{client.BlocklistRange(a, blocklistSeconds)}
	if !c.BlocklistedUntil(a).IsZero() { // Ceph does not extend a range; a plain entry covers the gap
		commands = slices.Insert(commands, 0, client.BlocklistAddress(a, 120), client.UnblocklistRange(a))
	}
	for _, command := range commands {
		if err := bl.Cache.Change(ctx, command); err != nil {
			return err
		}
	}
	return nil
}

// checkEpochs returns nil if the OSDs that are up have the current OSD map with its blocklist, except those of the
// named host. OSDs that are down fetch it before they serve again.
func (bl *blocklister) checkEpochs(ctx context.Context, except string) error {
	c, err := bl.Cache.Status(ctx)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(4)
	for _, o := range c.Placed() {
		if o.Up == 0 || except != "" && o.Host == except {
			continue
		}
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, client.RequestTimeout)
			defer cancel()
			epoch, err := bl.Client.NewestEpoch(ctx, o.ID)
			if err != nil || epoch >= c.Epoch {
				return err
			}
			// An idle OSD receives a new map only with a heartbeat of a peer that has it.
			err = bl.Client.Do(ctx, client.FetchOSDMap(o.ID))
			if err == nil {
				epoch, err = bl.Client.NewestEpoch(ctx, o.ID)
			}
			if err != nil || epoch >= c.Epoch {
				return err
			}
			return fmt.Errorf("OSD %d has not received the blocklist yet", o.ID)
		})
	}
	return group.Wait()
}
