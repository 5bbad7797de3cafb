package ceph

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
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
func (c *cluster) mirroredPools() []pool {
	return slices.DeleteFunc(c.managedPools(), func(p pool) bool {
		r, _ := c.Crush.replicationOf(p)
		return r != replication{2, 1}
	})
}

// servers returns the two hosts of which one may continue alone, or nil.
func (p plan) servers(c *cluster) (hosts []string) {
	for _, o := range c.placed() {
		if o.weight > 0 && !slices.Contains(hosts, o.host) {
			hosts = append(hosts, o.host)
		}
	}
	if !p.spec.SingleCopyWrites || len(hosts) != 2 || len(c.mirroredPools()) == 0 {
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

// successor returns the server that should continue alone, because the other is fenced or stops by plan, or "".
func (p plan) successor(c *cluster) string {
	servers := p.servers(c)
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
func (c *cluster) mayBeComplete(hadSurvivor bool) bool {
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
func (b *reconciler) checkNoneMissing(ctx context.Context, c *cluster, host string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, o := range c.osdsOn(host) {
		if o.Up == 0 {
			continue
		}
		var groups [][]json.RawMessage
		err := b.query(ctx, &groups, "tell", osdName(o.ID), // frozen: Ceph's command
			"debug", "dump_missing", os.DevNull) // it requires a file name, and ignores it
		if err != nil {
			return err
		}
		if slices.ContainsFunc(groups, func(missing []json.RawMessage) bool { return len(missing) > 0 }) {
			return fmt.Errorf("host %s cannot continue alone: OSD %d has not recovered all objects", host, o.ID)
		}
	}
	return nil
}

// passSurvivor reconciles the survivor if its inputs have changed since it last did.
func (b *reconciler) passSurvivor(ctx context.Context) error {
	c := b.cachedStatus()
	if !b.spec.SingleCopyWrites && (c == nil || len(c.pinned()) == 0) && b.survivor.inputs == "" {
		return nil
	}
	c, err := b.clusterStatus(ctx)
	if err != nil {
		return err
	}
	b.probeSurvivor(ctx, c)
	state := func(c *cluster) string {
		return fmt.Sprint(b.placement.Revision, b.spec.SingleCopyWrites, c.Epoch, c.mayBeComplete(false),
			c.mayBeComplete(true), c.recovered(), b.unchangedFor(c, reportDelay), b.survivor.isSilent())
	}
	if state(c) == b.survivor.inputs {
		return nil
	}
	b.survivor.inputs = "failed"
	if c, err = b.recentStatus(ctx, 0); err != nil {
		return err
	}
	before := state(c)
	if err := b.reconcileSurvivor(ctx, c); err != nil {
		return err
	}
	b.survivor.inputs = before
	return nil
}

// probeSurvivor records whether the survivor's OSDs respond, while the map has them as up.
func (b *reconciler) probeSurvivor(ctx context.Context, c *cluster) {
	s := &b.survivor
	if !c.isUp(s.host) || b.isFenced(s.host) {
		s.probed, s.responded = time.Time{}, time.Time{}
		return
	}
	if b.Now().Sub(s.probed).Abs() < probeInterval {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	silent := slices.ContainsFunc(c.osdsOn(s.host), func(o placedOSD) bool {
		return o.Up == 1 && b.query(ctx, &struct{}{}, "tell", osdName(o.ID), "status") != nil // frozen: Ceph's command
	})
	if s.probed = b.Now(); !silent || s.responded.IsZero() {
		s.responded = s.probed
	}
}

// reconcileSurvivor ends the role of the recorded survivor before it gives it to another server.
func (b *reconciler) reconcileSurvivor(ctx context.Context, c *cluster) error {
	var keys map[string]string
	if err := b.query(ctx, &keys, "config-key", "dump", survivorKey); err != nil {
		return err
	}
	record, next := keys[survivorKey], b.successor(c)
	survivor, intact := c.hostOf(strings.Split(record, ","))
	if survivor != b.survivor.host {
		b.survivor = survivorState{inputs: b.survivor.inputs, host: survivor}
	}
	if record == "" && next == "" {
		return nil
	}
	if _, err := b.claimLedger(ctx); err != nil {
		return err
	}
	if record == "" {
		return b.appoint(ctx, c, next, c.mayBeComplete(false))
	}
	switch {
	case !b.spec.SingleCopyWrites || !intact || next != survivor && c.recovered() && b.unchangedFor(c, reportDelay):
		if err := b.raiseMinSize(ctx, c, survivor); err != nil {
			return err
		}
		return b.change(ctx, "config-key", "rm", survivorKey)
	case c.isUp(survivor) && !b.isFenced(survivor) && !b.survivor.isSilent():
		return b.lowerMinSize(ctx, c, survivor)
	}
	// The record remains, so that the survivor can continue when it returns.
	if err := b.raiseMinSize(ctx, c, survivor); err != nil || next == "" || next == survivor || c.isUp(survivor) {
		return err
	}
	c, err := b.clusterStatus(ctx)
	if err != nil {
		return err
	}
	return b.appoint(ctx, c, next, c.mayBeComplete(true))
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
func (b *reconciler) appoint(ctx context.Context, c *cluster, host string, mayBeComplete bool) error {
	if !mayBeComplete || !c.isUp(host) {
		return nil
	}
	if err := b.checkNoneMissing(ctx, c, host); err != nil {
		return err
	}
	var uuids []string
	for _, o := range c.osdsOn(host) {
		uuids = append(uuids, o.UUID)
	}
	if err := b.change(ctx, "config-key", "set", survivorKey, strings.Join(uuids, ",")); err != nil {
		return err
	}
	return b.lowerMinSize(ctx, c, host)
}

func (b *reconciler) lowerMinSize(ctx context.Context, c *cluster, survivor string) (err error) {
	if osds := slices.DeleteFunc(c.osdsOn(survivor), placedOSD.hasNodown); len(osds) > 0 {
		if err := b.change(ctx, append([]string{"osd", "set-group", "nodown"}, namesOf(osds)...)...); err != nil {
			return err
		}
		if c, err = b.recentStatus(ctx, 0); err != nil || !c.isUp(survivor) { // it failed before it had the flag
			return err
		}
	}
	return b.setMinSize(ctx, c, 1)
}

func (b *reconciler) raiseMinSize(ctx context.Context, c *cluster, survivor string) error {
	osds := slices.DeleteFunc(c.pinned(), func(o placedOSD) bool { return o.host != survivor })
	if err := b.setMinSize(ctx, c, 2); err != nil || len(osds) == 0 {
		return err
	}
	return b.change(ctx, append([]string{"osd", "unset-group", "nodown"}, namesOf(osds)...)...)
}

// setMinSize changes the mirrored pools in parallel, because I/O may be waiting.
func (b *reconciler) setMinSize(ctx context.Context, c *cluster, replicas int) error {
	b.poolsMu.Lock()
	defer b.poolsMu.Unlock()
	var group errgroup.Group
	group.SetLimit(8)
	for _, p := range c.mirroredPools() {
		if p.MinSize != replicas {
			group.Go(func() error {
				return b.change(ctx, "osd", "pool", "set", p.Name, "min_size", strconv.Itoa(replicas))
			})
		}
	}
	return group.Wait()
}

// isAlone reports whether a host is the survivor, and may accept writes without the other server.
func (c *cluster) isAlone(host string) bool {
	return slices.ContainsFunc(c.osdsOn(host), placedOSD.hasNodown) &&
		slices.ContainsFunc(c.mirroredPools(), func(p pool) bool { return p.MinSize < 2 })
}

// survivorFaults adds a condition until both servers have all data.
func (p plan) survivorFaults(c *cluster, f *component.Faults) {
	if !p.spec.SingleCopyWrites || c.recovered() {
		return
	}
	if pinned := c.pinned(); len(pinned) > 0 && c.isAlone(pinned[0].host) {
		text := "only " + pinned[0].host + " has all data"
		if !c.hasDownOSD() {
			text += fmt.Sprintf("; recovery is at %d %%", c.progress())
		}
		f.Add("ceph-single-copy", "ceph", nil, text)
		return
	}
	servers := p.servers(c)
	if i := slices.IndexFunc(servers, func(host string) bool { return !c.isUp(host) }); i >= 0 {
		reason := "it is neither fenced nor locked"
		if p.successor(c) == servers[1-i] {
			reason = servers[1-i] + " may not have all data"
		}
		f.Add("ceph-server-needed", "ceph", component.Names{"HOST": servers[i]},
			fmt.Sprintf("I/O waits for an OSD of %s, because %s", servers[i], reason))
	}
}
