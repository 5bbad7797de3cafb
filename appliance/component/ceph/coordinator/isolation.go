package coordinator

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
)

// isolatedAddresses returns the addresses of the isolations that are in force, or of the others.
func isolatedAddresses(p plan.Plan, inForce bool) (list []netip.Addr) {
	for _, i := range p.Placement.Isolations {
		if i.InForce() == inForce {
			list = append(list, parseAddresses(i.Addresses)...)
		}
	}
	return list
}

// unlifted returns the addresses of returned hosts that are still blocklisted; none if c is nil. The ledger does not
// have them if a former coordinator has added one late.
func unlifted(p plan.Plan, c *client.Status) []netip.Addr {
	desired := desiredBlocklist(p)
	return slices.DeleteFunc(isolatedAddresses(p, false),
		func(a netip.Addr) bool {
			return c == nil || c.BlocklistedUntil(a).IsZero() || slices.Contains(desired, a)
		})
}

// isolate completes Ceph's stages of the isolations, once the blocklist is set. Lifting needs only the monitors, which
// serve a blocklisted host too, so a host can lift its own entries.
func (bl *blocklister) isolate(ctx context.Context) (err error) {
	var pending []api.Isolation
	for _, i := range bl.Placement.Isolations {
		switch i.State {
		case api.Lifting:
			bl.Complete(i)
		case api.Blocklisting:
			pending = append(pending, i)
			err = errors.Join(err, bl.markDown(ctx, i))
		}
	}
	if err == nil && len(pending) > 0 {
		err = bl.checkEpochs(ctx, "")
	}
	if err != nil {
		return err
	}
	for _, i := range pending {
		bl.Complete(i)
	}
	bl.failManagers(ctx)
	return nil
}

// markDown marks the OSDs of a fenced host down. It does so once, because those that still run join again.
func (bl *blocklister) markDown(ctx context.Context, i api.Isolation) error {
	c, err := bl.Cache.Status(ctx)
	if err != nil {
		return err
	}
	up := slices.DeleteFunc(c.OSDsOn(i.Name), func(o client.PlacedOSD) bool { return o.Up == 0 })
	if len(up) == 0 || bl.markedDown[i.Fence] {
		return nil
	}
	if bl.Spec.SingleCopyWrites && replication.IsAlone(c, i.Name) {
		return fmt.Errorf("cannot mark the OSDs of %s down before min_size is raised", i.Name)
	}
	if err = bl.Cache.Change(ctx, client.MarkDown(client.IDs(up))); err == nil {
		bl.markedDown[i.Fence] = true
	}
	return err
}

// failManagers lets a standby replace the manager of a fenced host, because mounting a shared volume needs one.
func (bl *blocklister) failManagers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, client.RequestTimeout)
	defer cancel()
	for _, i := range bl.Placement.Isolations {
		if i.State == api.Evicting && bl.Placement.Managers.Has(i.Host) && !bl.failed[i.Fence] {
			bl.failed[i.Fence] = true
			_ = bl.Client.Do(ctx, client.FailDaemon("mgr", i.Name)) // otherwise the monitors do so after 30 s
		}
	}
}
