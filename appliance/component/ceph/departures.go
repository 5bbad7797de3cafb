package ceph

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"roost/appliance/api"
)

// hostRemover drains the hosts that leave the site, and removes their OSDs and users.
type hostRemover struct {
	*term
	blocklister *blocklister
	revoked     map[string]bool // see [handled]
	observed    *observations
}

// departures is the result of one pass over the departures of a placement.
type departures struct {
	placement                     *api.Placement
	drained, blocklisted, removed []string // host IDs
	operations                    []api.Operation
	done                          bool // nothing remains to be done for this placement
}

// depart does Ceph's part of each departure. publish receives intermediate results.
func (hr *hostRemover) depart(ctx context.Context, publish func(departures)) (out departures, err error) {
	out.placement = hr.placement
	l, err := hr.claimLedger(ctx)
	if err != nil {
		return out, err
	}
	out.blocklisted, err = hr.blocklister.blocklist(ctx, l)
	publish(out) // volumes wait for this, and the commands below need a manager
	errs := []error{err, hr.revokeUsers(ctx), hr.restoreWeights(ctx, l)}
	for _, d := range hr.placement.Departures {
		var op *api.Operation
		var err error
		switch {
		case d.State == api.Draining:
			if op, err = hr.drain(ctx, l, d); op == nil && err == nil {
				out.drained = append(out.drained, d.Host)
			}
		case d.KeepDisks && purges(hr.plan, d.Name): // its OSDs are leaving with a successor
		case d.KeepDisks: // an earlier attempt to remove them may have stopped its OSDs
			var c *cluster
			if c, err = hr.cache.clusterStatus(ctx); err == nil {
				err = hr.allowStart(ctx, c.osdsOn(d.Name))
			}
		case d.State == api.Removing:
			if op, err = hr.removeHost(ctx, d); op == nil && err == nil {
				out.removed = append(out.removed, d.Host)
			}
		}
		if errs = append(errs, err); op != nil {
			out.operations = append(out.operations, *op)
		}
	}
	err = errors.Join(errs...)
	out.done = err == nil && len(out.operations) == 0 && len(out.drained) == 0
	return out, err
}

// purges reports whether the OSDs of a host name are being removed.
func purges(p plan, name string) bool {
	return slices.ContainsFunc(p.placement.Departures,
		func(d api.Departure) bool { return d.Name == name && d.State == api.Removing && !d.KeepDisks })
}

// draining returns the OSDs of all hosts that are draining.
func (hr *hostRemover) draining(c *cluster) (list []placedOSD) {
	for _, d := range hr.placement.Departures {
		if d.State == api.Draining {
			list = append(list, c.osdsOn(d.Name)...)
		}
	}
	return list
}

// drain moves the data off a host, and returns nil when that is complete. The OSDs keep running until the host is
// removed, so that a canceled drain only has to restore their weights.
func (hr *hostRemover) drain(ctx context.Context, l *ledger, d api.Departure) (*api.Operation, error) {
	c, err := hr.cache.clusterStatus(ctx)
	if err != nil {
		return nil, err
	}
	osds := c.osdsOn(d.Name)
	if len(osds) == 0 {
		return nil, nil
	}
	op := &api.Operation{Kind: "remove-host", Subject: d.Name, Step: "moving data to other hosts"}
	weighted := slices.DeleteFunc(slices.Clone(osds), func(o placedOSD) bool { return o.weight == 0 })
	if len(weighted) == 0 {
		if safe, err := hr.client.SafeToDestroy(ctx, osds...); safe || err != nil {
			return nil, err
		}
		op.Progress = c.progress()
	}
	if err := checkRemaining(hr.plan, c, hr.draining(c)); err != nil {
		op.Blocker = fmt.Sprintf("the data in Ceph cannot leave host %s: %v", d.Name, err)
		return op, nil
	}
	return op, hr.zeroWeights(ctx, l, weighted)
}

func (hr *hostRemover) zeroWeights(ctx context.Context, l *ledger, osds []placedOSD) error {
	if len(osds) == 0 {
		return nil
	}
	for _, o := range osds {
		l.Weights[o.UUID] = o.weight
	}
	if err := hr.writeLedger(ctx, l); err != nil {
		return err
	}
	for _, o := range osds {
		if err := hr.cache.change(ctx, Reweight(o.ID, 0)); err != nil {
			return err
		}
	}
	return nil
}

// restoreWeights undoes the drain of OSDs that stay in the cluster.
func (hr *hostRemover) restoreWeights(ctx context.Context, l *ledger) error {
	if len(l.Weights) == 0 {
		return nil
	}
	c, err := hr.cache.clusterStatus(ctx)
	if err != nil {
		return err
	}
	before := maps.Clone(l.Weights)
	for _, uuid := range sorted(before) {
		o := c.find(uuid)
		if o != nil && slices.ContainsFunc(hr.placement.Departures,
			func(d api.Departure) bool { return d.Name == o.host && !d.Replaced && !d.KeepDisks }) {
			continue
		}
		if o != nil && o.host != "" && o.weight == 0 {
			if err := hr.cache.change(ctx, Reweight(o.ID, before[uuid])); err != nil {
				return err
			}
		}
		delete(l.Weights, uuid)
	}
	if len(l.Weights) == len(before) {
		return nil
	}
	return hr.writeLedger(ctx, l)
}

// removeHost purges the OSDs and the CRUSH bucket of a forgotten host, and returns nil when that is complete. An OSD
// whose disk has moved to another host is in that host's bucket. A successor starts no OSD before this is complete.
func (hr *hostRemover) removeHost(ctx context.Context, d api.Departure) (*api.Operation, error) {
	if d.Replaced {
		return nil, nil
	}
	c, err := hr.cache.recentStatus(ctx, 0)
	if err != nil {
		return nil, err
	}
	osds := c.osdsOn(d.Name)
	if len(osds) == 0 {
		if slices.ContainsFunc(c.Crush.hosts(), func(h bucket) bool { return h.Name == d.Name }) {
			return nil, hr.cache.change(ctx, RemoveBucket(d.Name))
		}
		return nil, nil
	}
	op := &api.Operation{Kind: "remove-host", Subject: d.Name, Step: "purging its OSDs"}
	running := slices.DeleteFunc(slices.Clone(osds), func(o placedOSD) bool { return o.Up == 0 })
	if len(running) > 0 {
		op.Blocker, err = hr.stopOSDs(ctx, d, running)
		return op, err
	}
	switch err := hr.client.checkLastCopy(ctx, c, hr.Now(), osds...); {
	case errors.Is(err, errJustStopped):
		return op, nil
	case errors.Is(err, errLastCopy):
		op.Blocker = fmt.Sprintf("host %s %v. To keep its disks, run 'roost host forget %[1]s --keep-disks' and "+
			"reinstall it. If they are lost, accept the loss of that data with 'ceph osd purge %[3]d "+
			"--yes-i-really-mean-it'", d.Name, err, osds[0].ID)
		return op, hr.allowStart(ctx, osds)
	case err != nil:
		return op, err
	}
	return op, hr.purgeOSDs(ctx, c, osds)
}

// purgeOSDs purges OSDs that are down. One that stopOSDs has marked down still has a session with a monitor, and would
// boot again once the purge has removed its flag. It is therefore destroyed first, which makes it exit.
func (hr *hostRemover) purgeOSDs(ctx context.Context, c *cluster, osds []placedOSD) error {
	exited := hr.cache.unchangedFor(c, reportDelay)
	for _, o := range osds {
		command := ForcePurgeOSD(o.ID)
		switch destroyed := slices.Contains(o.State, "destroyed"); {
		case destroyed && !exited:
			continue
		case !destroyed && slices.Contains(o.State, "noup"):
			command = DestroyOSD(o.ID)
		}
		if err := hr.cache.change(ctx, command); err != nil {
			return err
		}
	}
	return nil
}

// stopOSDs marks the OSDs of a forgotten host down that still run, which the blocklist does not prevent. It returns a
// blocker if data would become unavailable.
func (hr *hostRemover) stopOSDs(ctx context.Context, d api.Departure, osds []placedOSD) (blocker string, err error) {
	for _, o := range osds {
		if !slices.Contains(addressesOf(d), o.address()) {
			return fmt.Sprintf("OSD %d of host %s is still running; power that host off", o.ID, d.Name), nil
		}
	}
	if err := hr.client.Do(ctx, OSDsOKToStop(idsOf(osds))); err != nil {
		if ctx.Err() != nil {
			return "", err
		}
		return fmt.Sprintf("data in Ceph is unavailable without OSD %d of host %s, which is still running; "+
			"move it with 'ceph osd crush reweight-subtree %[2]s 0'", osds[0].ID, d.Name), nil
	}
	if err := hr.cache.change(ctx, SetOSDFlag("noup", namesOf(osds)...)); err != nil {
		return "", err
	}
	return "", hr.cache.change(ctx, MarkDown(idsOf(osds)))
}

// allowStart undoes stopOSDs for OSDs whose data is needed after all.
func (hr *hostRemover) allowStart(ctx context.Context, osds []placedOSD) error {
	if !slices.ContainsFunc(osds, func(o placedOSD) bool { return slices.Contains(o.State, "noup") }) {
		return nil
	}
	return hr.cache.change(ctx, UnsetOSDFlag("noup", namesOf(osds)...))
}

func idsOf(osds []placedOSD) (list []string) {
	for _, o := range osds {
		list = append(list, strconv.Itoa(o.ID))
	}
	return list
}

func namesOf(osds []placedOSD) (list []string) {
	for _, o := range osds {
		list = append(list, osdName(o.ID))
	}
	return list
}
