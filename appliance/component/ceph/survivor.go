package ceph

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/component"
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
	*term
	survivor *survivorState
	poolsMu  *sync.Mutex // see [poolState]
}

// survivorKey lists the UUIDs of the survivor's OSDs. A replaced disk therefore voids the record.
const survivorKey = "roost/survivor" // frozen: stored in the cluster

// The flag nodown also hides a dead OSD, so the coordinator probes those of the survivor.
const (
	probeInterval = 20 * time.Second
	probeGrace    = time.Minute // without a response, after which Ceph may mark them down
)

// survivorState is what the coordinator remembers between passes.
type survivorState struct {
	inputs            string // that were last reconciled
	host              string // of the record; empty if there is none
	probed, responded time.Time
}

func (s survivorState) isSilent() bool { return s.probed.Sub(s.responded) >= probeGrace }

func (m member) hasNodown() bool { return slices.Contains(m.State, "nodown") }

// pinned returns the OSDs with the flag nodown.
func (c *cluster) pinned() []placedOSD {
	return slices.DeleteFunc(c.placed(), func(o placedOSD) bool { return !o.hasNodown() })
}

// mirroredPools returns the pools that have one replica on each of two hosts.
func mirroredPools(c *cluster) []pool {
	return slices.DeleteFunc(managedPools(c), func(p pool) bool {
		r, _ := replicationOf(c.Crush, p)
		return r != replication{2, 1}
	})
}

// serversOf returns the two hosts of which one may continue alone, or nil.
func serversOf(p plan, c *cluster) (hosts []string) {
	for _, o := range c.placed() {
		if o.weight > 0 && !slices.Contains(hosts, o.host) {
			hosts = append(hosts, o.host)
		}
	}
	if !p.spec.SingleCopyWrites || len(hosts) != 2 || len(mirroredPools(c)) == 0 {
		return nil
	}
	return hosts
}

// isFenced reports whether the host with a name is fenced.
func (p plan) isFenced(host string) bool {
	for _, i := range p.placement.Isolations {
		if i.Name == host && i.InForce() {
			return true
		}
	}
	return false
}

// successorOf returns the server that should continue alone, because the other is fenced or stops by plan, or "".
func successorOf(p plan, c *cluster) string {
	servers := serversOf(p, c)
	remaining := slices.DeleteFunc(slices.Clone(servers), p.isFenced)
	if len(remaining) == 2 {
		remaining = slices.DeleteFunc(remaining, func(host string) bool { return host == p.placement.CephStopping })
	}
	if len(remaining) != 1 {
		return ""
	}
	return remaining[0]
}

// isUp reports whether a host has OSDs that are in, and all of those are up.
func (c *cluster) isUp(host string) bool {
	osds := slices.DeleteFunc(c.osdsOn(host), func(o placedOSD) bool { return o.In == 0 })
	return len(osds) > 0 && !slices.ContainsFunc(osds, func(o placedOSD) bool { return o.Up == 0 })
}

// recovered reports whether all data has all its replicas.
func (c *cluster) recovered() bool {
	return len(c.Placement.Groups) > 0 && c.all("clean") && !c.any("stale") && !c.hasDownOSD()
}

func (c *cluster) hasDownOSD() bool {
	return slices.ContainsFunc(c.placed(), func(o placedOSD) bool { return o.Up == 0 && o.In == 1 })
}

// mayBeComplete reports whether the states of the placement groups allow that the running OSDs have all data. Clean
// ones count even if their report is old, as after the loss of the manager: with min_size 2, each later write has
// reached both servers. That does not hold if a server may have been alone since.
func mayBeComplete(c *cluster, hadSurvivor bool) bool {
	for _, g := range c.Placement.Groups {
		waits := inState(g.State, "peered") && !inState(g.State, "stale", "remapped", "recovering", "recovery_wait",
			"recovery_unfound", "backfilling", "backfill_wait")
		if !waits && (hadSurvivor || !inState(g.State, "clean")) {
			return false
		}
	}
	return len(c.Placement.Groups) > 0
}

// checkNoneMissing asks the OSDs of a host whether they have all objects.
func (sk *survivorKeeper) checkNoneMissing(ctx context.Context, c *cluster, host string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, o := range c.osdsOn(host) {
		if o.Up == 0 {
			continue
		}
		missing, err := sk.client.HasMissingObjects(ctx, o.ID)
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
	c := sk.cache.cachedStatus()
	if !sk.spec.SingleCopyWrites && (c == nil || len(c.pinned()) == 0) && sk.survivor.inputs == "" {
		return nil
	}
	c, err := sk.cache.clusterStatus(ctx)
	if err != nil {
		return err
	}
	sk.probeSurvivor(ctx, c)
	state := func(c *cluster) string {
		return fmt.Sprint(sk.placement.Revision, sk.spec.SingleCopyWrites, c.Epoch, mayBeComplete(c, false),
			mayBeComplete(c, true), c.recovered(), sk.cache.unchangedFor(c, reportDelay), sk.survivor.isSilent())
	}
	if state(c) == sk.survivor.inputs {
		return nil
	}
	sk.survivor.inputs = "failed"
	if c, err = sk.cache.recentStatus(ctx, 0); err != nil {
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
func (sk *survivorKeeper) probeSurvivor(ctx context.Context, c *cluster) {
	s := sk.survivor
	if !c.isUp(s.host) || sk.isFenced(s.host) {
		s.probed, s.responded = time.Time{}, time.Time{}
		return
	}
	if sk.Now().Sub(s.probed).Abs() < probeInterval {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	silent := slices.ContainsFunc(c.osdsOn(s.host), func(o placedOSD) bool {
		if o.Up != 1 {
			return false
		}
		_, err := sk.client.NewestEpoch(ctx, o.ID)
		return err != nil
	})
	if s.probed = sk.Now(); !silent || s.responded.IsZero() {
		s.responded = s.probed
	}
}

// reconcileSurvivor ends the role of the recorded survivor before it gives it to another server.
func (sk *survivorKeeper) reconcileSurvivor(ctx context.Context, c *cluster) error {
	record, _, err := sk.client.ReadKey(ctx, survivorKey)
	if err != nil {
		return err
	}
	next := successorOf(sk.plan, c)
	survivor, intact := c.hostOf(strings.Split(record, ","))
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
	case !sk.spec.SingleCopyWrites || !intact ||
		next != survivor && c.recovered() && sk.cache.unchangedFor(c, reportDelay):
		if err := sk.raiseMinSize(ctx, c, survivor); err != nil {
			return err
		}
		return sk.cache.change(ctx, RemoveKey(survivorKey))
	case c.isUp(survivor) && !sk.isFenced(survivor) && !sk.survivor.isSilent():
		return sk.lowerMinSize(ctx, c, survivor)
	}
	// The record remains, so that the survivor can continue when it returns.
	if err := sk.raiseMinSize(ctx, c, survivor); err != nil || next == "" || next == survivor || c.isUp(survivor) {
		return err
	}
	c, err = sk.cache.clusterStatus(ctx)
	if err != nil {
		return err
	}
	return sk.appoint(ctx, c, next, mayBeComplete(c, true))
}

// hostOf returns the host of some OSDs, and whether all of them exist.
func (c *cluster) hostOf(uuids []string) (host string, intact bool) {
	intact = true
	for _, uuid := range uuids {
		if o := c.find(uuid); o != nil {
			host = cmp.Or(host, o.host)
		} else {
			intact = false
		}
	}
	return host, intact
}

// appoint makes a server the survivor, if it has all data.
func (sk *survivorKeeper) appoint(ctx context.Context, c *cluster, host string, mayBeComplete bool) error {
	if !mayBeComplete || !c.isUp(host) {
		return nil
	}
	if err := sk.checkNoneMissing(ctx, c, host); err != nil {
		return err
	}
	var uuids []string
	for _, o := range c.osdsOn(host) {
		uuids = append(uuids, o.UUID)
	}
	if err := sk.cache.change(ctx, SetKey(survivorKey, strings.Join(uuids, ","))); err != nil {
		return err
	}
	return sk.lowerMinSize(ctx, c, host)
}

func (sk *survivorKeeper) lowerMinSize(ctx context.Context, c *cluster, survivor string) (err error) {
	if osds := slices.DeleteFunc(c.osdsOn(survivor), placedOSD.hasNodown); len(osds) > 0 {
		if err := sk.cache.change(ctx, SetOSDFlag("nodown", namesOf(osds)...)); err != nil {
			return err
		}
		if c, err = sk.cache.recentStatus(ctx, 0); err != nil || !c.isUp(survivor) { // it failed before it had the flag
			return err
		}
	}
	return sk.setMinSize(ctx, c, 1)
}

func (sk *survivorKeeper) raiseMinSize(ctx context.Context, c *cluster, survivor string) error {
	osds := slices.DeleteFunc(c.pinned(), func(o placedOSD) bool { return o.host != survivor })
	if err := sk.setMinSize(ctx, c, 2); err != nil || len(osds) == 0 {
		return err
	}
	return sk.cache.change(ctx, UnsetOSDFlag("nodown", namesOf(osds)...))
}

// setMinSize changes the mirrored pools in parallel, because I/O may be waiting.
func (sk *survivorKeeper) setMinSize(ctx context.Context, c *cluster, replicas int) error {
	sk.poolsMu.Lock()
	defer sk.poolsMu.Unlock()
	var group errgroup.Group
	group.SetLimit(8)
	for _, p := range mirroredPools(c) {
		if p.MinSize != replicas {
			group.Go(func() error {
				return sk.cache.change(ctx, SetPool(p.Name, "min_size", strconv.Itoa(replicas)))
			})
		}
	}
	return group.Wait()
}

// isAlone reports whether a host is the survivor, and may accept writes without the other server.
func isAlone(c *cluster, host string) bool {
	return slices.ContainsFunc(c.osdsOn(host), placedOSD.hasNodown) &&
		slices.ContainsFunc(mirroredPools(c), func(p pool) bool { return p.MinSize < 2 })
}

// survivorFaults adds a condition until both servers have all data.
func survivorFaults(p plan, c *cluster, f *component.Faults) {
	if !p.spec.SingleCopyWrites || c.recovered() {
		return
	}
	if pinned := c.pinned(); len(pinned) > 0 && isAlone(c, pinned[0].host) {
		text := "only " + pinned[0].host + " has all data"
		if !c.hasDownOSD() {
			text += fmt.Sprintf("; recovery is at %d %%", c.progress())
		}
		f.Add("ceph-single-copy", "ceph", nil, text)
		return
	}
	servers := serversOf(p, c)
	if i := slices.IndexFunc(servers, func(host string) bool { return !c.isUp(host) }); i >= 0 {
		reason := "it is neither fenced nor locked"
		if successorOf(p, c) == servers[1-i] {
			reason = servers[1-i] + " may not have all data"
		}
		f.Add("ceph-server-needed", "ceph", component.Names{"HOST": servers[i]},
			fmt.Sprintf("I/O waits for an OSD of %s, because %s", servers[i], reason))
	}
}
