package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/replication"
)

// With the setting singleCopyWrites, one of two servers continues alone while the other is fenced or stops by plan.
// That server is the survivor, until recovery has ended.
//
// min_size is 1 only while the survivor's OSDs have the flag nodown. They are then in every acting set, so the other
// server's OSDs cannot serve alone, whenever they return and whatever they report. If the survivor fails, I/O waits.
//
// Rejected: raising min_size when the other server returns (a placement group that needs backfill would be inactive
// until that ends), and noup for its OSDs (recovery needs them up).

// survivorKeeper lets one of two servers continue alone.
type survivorKeeper struct {
	*Term
	survivor *survivorState
	poolsMu  *sync.Mutex // see [poolState]
}

// survivorKey lists the UUIDs of the survivor's OSDs. A replaced disk therefore voids the record.
const survivorKey = "roost/survivor" // frozen: stored in the cluster

// The flag nodown also hides a dead OSD, so the coordinator probes those of the survivor.
const (
	probeInterval = 20 * time.Second
	probeGrace    = time.Minute // time without a response, after which Ceph may mark them down
)

// survivorState is what the coordinator remembers between passes.
type survivorState struct {
	inputs            string // inputs that were last reconciled
	host              string // host of the record; empty if there is none
	probed, responded time.Time
}

func (s survivorState) isSilent() bool { return s.probed.Sub(s.responded) >= probeGrace }

// mayBeComplete reports whether the states of the placement groups allow that the running OSDs have all data. Clean
// ones count even if their report is old, as after the loss of the manager: with min_size 2, each later write has
// reached both servers. That does not hold if a server may have been alone since.
func mayBeComplete(c *client.Status, hadSurvivor bool) bool {
	for _, g := range c.Placement.Groups {
		waits := client.InState(g.State, "peered") &&
			!client.InState(g.State, "stale", "remapped", "recovering", "recovery_wait",
				"recovery_unfound", "backfilling", "backfill_wait")
		if !waits && (hadSurvivor || !client.InState(g.State, "clean")) {
			return false
		}
	}
	return len(c.Placement.Groups) > 0
}

// checkNoneMissing asks the OSDs of a host whether they have all objects.
func (sk *survivorKeeper) checkNoneMissing(ctx context.Context, c *client.Status, host string) error {
	ctx, cancel := context.WithTimeout(ctx, client.RequestTimeout)
	defer cancel()
	for _, o := range c.OSDsOn(host) {
		if o.Up == 0 {
			continue
		}
		missing, err := sk.Client.HasMissingObjects(ctx, o.ID)
		if err != nil {
			return err
		}
		if missing {
			return fmt.Errorf("host %s cannot continue alone: OSD %d has not recovered all objects", host, o.ID)
		}
	}
	return nil
}

// passSurvivor reconciles the survivor if its inputs have changed since it last did.
func (sk *survivorKeeper) passSurvivor(ctx context.Context) error {
	c := sk.Cache.Cached()
	if !sk.Spec.SingleCopyWrites && (c == nil || len(c.Pinned()) == 0) && sk.survivor.inputs == "" {
		return nil
	}
	c, err := sk.Cache.Status(ctx)
	if err != nil {
		return err
	}
	sk.probeSurvivor(ctx, c)
	state := func(c *client.Status) string {
		return fmt.Sprint(sk.Placement.Revision, sk.Spec.SingleCopyWrites, c.Epoch, mayBeComplete(c, false),
			mayBeComplete(c, true), c.Recovered(), sk.Cache.UnchangedFor(c, client.ReportDelay), sk.survivor.isSilent())
	}
	if state(c) == sk.survivor.inputs {
		return nil
	}
	sk.survivor.inputs = "failed"
	c, err = sk.Cache.Recent(ctx, 0)
	if err != nil {
		return err
	}
	before := state(c)
	if err := sk.reconcileSurvivor(ctx, c); err != nil {
		return err
	}
	sk.survivor.inputs = before
	return nil
}

// probeSurvivor records whether the survivor's OSDs respond, while the map has them as up.
func (sk *survivorKeeper) probeSurvivor(ctx context.Context, c *client.Status) {
	s := sk.survivor
	if !c.IsUp(s.host) || sk.IsFenced(s.host) {
		s.probed = time.Time{}
		s.responded = time.Time{}
		return
	}
	if sk.Now().Sub(s.probed).Abs() < probeInterval {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, client.RequestTimeout)
	defer cancel()
	silent := slices.ContainsFunc(c.OSDsOn(s.host), func(o client.PlacedOSD) bool {
		if o.Up != 1 {
			return false
		}
		_, err := sk.Client.NewestEpoch(ctx, o.ID)
		return err != nil
	})
	s.probed = sk.Now()
	if !silent || s.responded.IsZero() {
		s.responded = s.probed
	}
}

// reconcileSurvivor ends the role of the recorded survivor before it gives it to another server.
func (sk *survivorKeeper) reconcileSurvivor(ctx context.Context, c *client.Status) error {
	record, _, err := sk.Client.ReadKey(ctx, survivorKey)
	if err != nil {
		return err
	}
	next := replication.SuccessorOf(sk.Plan, c)
	survivor, intact := c.HostOf(strings.Split(record, ","))
	if survivor != sk.survivor.host {
		*sk.survivor = survivorState{inputs: sk.survivor.inputs, host: survivor}
	}
	if record == "" && next == "" {
		return nil
	}
	if _, err := sk.claimLedger(ctx); err != nil {
		return err
	}
	if record == "" {
		return sk.appoint(ctx, c, next, mayBeComplete(c, false))
	}
	switch {
	case !sk.Spec.SingleCopyWrites || !intact ||
		next != survivor && c.Recovered() && sk.Cache.UnchangedFor(c, client.ReportDelay):
		if err := sk.raiseMinSize(ctx, c, survivor); err != nil {
			return err
		}
		return sk.Cache.Change(ctx, client.RemoveKey(survivorKey))
	case c.IsUp(survivor) && !sk.IsFenced(survivor) && !sk.survivor.isSilent():
		return sk.lowerMinSize(ctx, c, survivor)
	}
	// The record remains, so that the survivor can continue when it returns.
	if err := sk.raiseMinSize(ctx, c, survivor); err != nil || next == "" || next == survivor || c.IsUp(survivor) {
		return err
	}
	c, err = sk.Cache.Status(ctx)
	if err != nil {
		return err
	}
	return sk.appoint(ctx, c, next, mayBeComplete(c, true))
}

// appoint makes a server the survivor, if it has all data.
func (sk *survivorKeeper) appoint(ctx context.Context, c *client.Status, host string, mayBeComplete bool) error {
	if !mayBeComplete || !c.IsUp(host) {
		return nil
	}
	if err := sk.checkNoneMissing(ctx, c, host); err != nil {
		return err
	}
	var uuids []string
	for _, o := range c.OSDsOn(host) {
		uuids = append(uuids, o.UUID)
	}
	if err := sk.Cache.Change(ctx, client.SetKey(survivorKey, strings.Join(uuids, ","))); err != nil {
		return err
	}
	return sk.lowerMinSize(ctx, c, host)
}

func (sk *survivorKeeper) lowerMinSize(ctx context.Context, c *client.Status, survivor string) (err error) {
	if osds := slices.DeleteFunc(c.OSDsOn(survivor), client.PlacedOSD.HasNodown); len(osds) > 0 {
		if err := sk.Cache.Change(ctx, client.SetOSDFlag("nodown", client.Names(osds)...)); err != nil {
			return err
		}
		c, err = sk.Cache.Recent(ctx, 0)
		if err != nil || !c.IsUp(survivor) { // it failed before it had the flag
			return err
		}
	}
	return sk.setMinSize(ctx, c, 1)
}

func (sk *survivorKeeper) raiseMinSize(ctx context.Context, c *client.Status, survivor string) error {
	osds := slices.DeleteFunc(c.Pinned(), func(o client.PlacedOSD) bool { return o.Host != survivor })
	if err := sk.setMinSize(ctx, c, 2); err != nil || len(osds) == 0 {
		return err
	}
	return sk.Cache.Change(ctx, client.UnsetOSDFlag("nodown", client.Names(osds)...))
}

// setMinSize changes the mirrored pools in parallel, because I/O may be waiting.
func (sk *survivorKeeper) setMinSize(ctx context.Context, c *client.Status, replicas int) error {
	sk.poolsMu.Lock()
	defer sk.poolsMu.Unlock()
	var group errgroup.Group
	group.SetLimit(8)
	for _, p := range replication.MirroredPools(c) {
		if p.MinSize != replicas {
			group.Go(func() error {
				return sk.Cache.Change(ctx, client.SetPool(p.Name, "min_size", strconv.Itoa(replicas)))
			})
		}
	}
	return group.Wait()
}
