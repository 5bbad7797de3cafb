package ceph

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Stop reports the effects of a restart of this host on Ceph.
func (h *Host) Stop(ctx context.Context, c *spec.Config) (api.RestartImpact, error) {
	p, err := h.plan(c)
	if err != nil {
		return api.RestartImpact{}, err
	}
	b := &reconciler{Host: h, plan: p}
	facts := restartState{monitor: p.hasMonitor}
	mkfsUnits, err := filepath.Glob(b.path(unitDir + "/ceph-osd-make@*.service"))
	if err != nil {
		return api.RestartImpact{}, err
	}
	for _, path := range mkfsUnits {
		if state, err := h.Machine.UnitState(ctx, filepath.Base(path)); err == nil && state == "activating" {
			facts.creating = append(
				facts.creating,
				strings.TrimSuffix(strings.TrimPrefix(filepath.Base(path), "ceph-osd-make@"), ".service"),
			)
		}
	}
	records, err := b.records()
	if err != nil {
		return api.RestartImpact{}, err
	}
	facts.own = len(records)
	if p.manages {
		facts.cluster, err = b.clusterStatus(ctx)
	} else if facts.own > 0 {
		facts.cluster = &cluster{}
		err = b.query(ctx, facts.cluster, b.asBootstrap("status")...)
	}
	if err != nil {
		facts.cluster = nil // an unresponsive cluster may be the reason for the restart
	}
	return facts.effects(), nil
}

// restartState has the inputs that determine whether a Ceph host may restart.
type restartState struct {
	monitor  bool     // this host has the only monitor
	own      int      // number of OSDs on this host
	creating []string // IDs of OSDs that are being created
	cluster  *cluster // nil if it does not respond
}

// effects returns the effects of a restart. Data on this host's disks is safe, but it stays available only if other
// hosts have replicas.
func (d restartState) effects() (out api.RestartImpact) {
	for _, id := range d.creating {
		out.Wait = append(out.Wait, fmt.Sprintf("Ceph OSD %s is being created on a disk", id))
	}
	if d.monitor {
		out.Stops = append(out.Stops, "Ceph, with all its volumes, files and objects")
		out.Unreachable = append(out.Unreachable, "all data in Ceph")
	}
	if d.own == 0 {
		return out
	}
	out.Stays = append(out.Stays, "all data in Ceph")
	if d.cluster == nil || d.cluster.Members.Count <= d.own { // no other host has copies
		return out
	}
	degraded, recovering := d.cluster.copies()
	switch {
	case recovering:
		out.Wait = append(out.Wait,
			"Ceph is restoring missing copies, and this host may have the only copy of some data")
	case degraded:
		out.Unreachable = append(out.Unreachable, "data in Ceph that has no complete copies on other hosts")
		out.Stops = append(out.Stops, "data in Ceph that has no complete copies on other hosts")
	}
	return out
}

// copies reports whether replicas are missing, and whether they are being recovered (Ceph's documentation, "Placement
// Group States").
func (c *cluster) copies() (degraded, recovering bool) {
	for _, g := range c.Placement.Groups {
		has := func(states ...string) bool {
			for _, s := range strings.Split(g.State, "+") {
				for _, state := range states {
					if s == state {
						return true
					}
				}
			}
			return false
		}
		if !has("degraded", "undersized", "down", "incomplete", "stale") {
			continue
		}
		degraded = true
		recovering = recovering ||
			has("recovering", "recovery_wait", "backfilling", "backfill_wait", "peering", "activating")
	}
	return degraded, recovering
}
