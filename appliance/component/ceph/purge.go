package ceph

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
)

// remover removes OSDs of this host from the cluster: those of lost, retired and broken disks.
type remover struct {
	plan
	client    *cephClient
	cache     *statusCache
	issued    *issuedKeys
	records   *recordStore
	inspector *inspector
	inventory *inventory
	osds      *osdDaemons
	Now       func() time.Time
}

// hasPurged returns nil if the cluster has no OSD of a disk that is marked as gone.
func (rm *remover) hasPurged(context.Context) error {
	list, err := rm.inventory.disks()
	if err != nil {
		return err
	}
	for _, d := range rm.inventory.purgeable(list) {
		return fmt.Errorf("OSD %d of disk %s, which is marked as gone, is still in the cluster", d.record.ID, d.Path)
	}
	return nil
}

// purgeable returns the disks whose OSDs are to be purged. A reinstalled host has no record of a disk that failed
// before. Such OSDs count as those of its gone entries if there are enough entries, and no other disk is missing.
func (inv *inventory) purgeable(list []disk) (out []disk) {
	var unrecorded []disk
	complete := true
	for _, d := range list {
		switch {
		case d.action == purge:
			out = append(out, d)
		case d.Gone && d.record == nil:
			unrecorded = append(unrecorded, d)
		case d.found == nil && d.action != skip:
			complete = false
		}
	}
	if orphans := orphans(inv.plan, inv.cache.lastStatus(), list); complete && len(orphans) <= len(unrecorded) {
		for i, o := range orphans {
			unrecorded[i].record = &osd{Path: unrecorded[i].Path, UUID: o.UUID, ID: o.ID}
			out = append(out, unrecorded[i])
		}
	}
	return out
}

// orphans returns the OSDs of this host that are down, and are neither recorded nor on one of its disks. c may be nil.
func orphans(p plan, c *cluster, list []disk) []placedOSD {
	if c == nil || p.placement.Removing(p.node) != nil {
		return nil
	}
	return slices.DeleteFunc(c.osdsOn(p.node), func(o placedOSD) bool {
		return o.Up == 1 || slices.ContainsFunc(list, func(d disk) bool {
			return d.record != nil && d.record.UUID == o.UUID || (&osd{UUID: o.UUID}).isOn(d.found)
		})
	})
}

// purge removes the OSDs of disks that are marked as gone. Ceph recovers their data from other replicas.
func (rm *remover) purge(ctx context.Context) error {
	list, err := rm.inventory.disks()
	if err != nil {
		return err
	}
	for _, d := range rm.inventory.purgeable(list) {
		if d.record.ID >= 0 {
			if err := rm.removeOSD(ctx, d); err != nil {
				return err
			}
		}
		if _, err := rm.cache.recentStatus(ctx, 0); err != nil { // or it would count as an orphan
			return err
		}
		if err := rm.records.deleteRecord(d.record); err != nil {
			return err
		}
	}
	return nil
}

// removeUnits stops and deletes the units of an OSD, unless another OSD of this host has its ID by now.
func (ds *osdDaemons) removeUnits(ctx context.Context, o *osd) error {
	records, err := ds.records.all()
	if err != nil {
		return err
	}
	for _, other := range records {
		if other.ID == o.ID && other.UUID != o.UUID {
			return nil
		}
	}
	for _, u := range []component.Unit{o.unit(), o.mkfsUnit(ds.issued.fsid())} {
		if err := ds.Machine.StopUnit(ctx, u.Name); err != nil {
			return err
		}
		if err := os.Remove(ds.path(u.File().Path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// removeOSD stops an OSD's units and purges it from the cluster. The manager's safe-to-destroy check never passes on a
// site with as many disks as replicas, so the purge is forced, after a check here that the disk holds no last replica.
// An OSD that is not in the OSD map was already purged, and one in another host's bucket has moved with its disk.
func (rm *remover) removeOSD(ctx context.Context, d disk) error {
	if err := rm.osds.removeUnits(ctx, d.record); err != nil {
		return err
	}
	c, err := rm.cache.recentStatus(ctx, 0)
	if err != nil {
		return err
	}
	o := c.find(d.record.UUID)
	if o == nil || o.host != "" && o.host != rm.node {
		return nil
	}
	switch err := rm.client.checkLastCopy(ctx, c, rm.Now(), *o); {
	case errors.Is(err, errLastCopy):
		return fmt.Errorf("cannot purge OSD %d: disk %s %w. Reconnect the disk and remove gone: true from its entry. "+
			"If the disk is lost, accept the loss of that data with 'ceph osd purge %[1]d --yes-i-really-mean-it'",
			o.ID, d.Path, err)
	case err != nil:
		return err
	}
	// A new disk at the same path can get its OSD only after the purge.
	if replaced := d.found != nil && !d.found.belongsTo(rm.issued.fsid()); !replaced {
		if err := checkRecovery(rm.plan, c, *o); err != nil {
			return fmt.Errorf("cannot purge OSD %d of disk %s yet: %w; add the new disk first, or delete data",
				o.ID, d.Path, err)
		}
	}
	return rm.cache.change(ctx, ForcePurgeOSD(o.ID).As(rm.client.Bootstrap))
}

var (
	errJustStopped = errors.New("has just stopped; waiting 30 seconds to verify that other disks have all of its data")
	errLastCopy    = errors.New("may have the only copy of some data")
)

// checkLastCopy returns nil if all data has a complete replica on other OSDs than these, which must have stopped.
func (c *cephClient) checkLastCopy(ctx context.Context, state *cluster, now time.Time, osds ...placedOSD) error {
	for _, o := range osds {
		if o.Up == 1 || state.justStopped(o, now) {
			return fmt.Errorf("OSD %d %w", o.ID, errJustStopped)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var groups groupSummary
	if err := c.AsBootstrap().query(ctx, &groups, "pg", "stat"); err != nil {
		return err
	}
	if missing := groups.missing(); missing != "" {
		return fmt.Errorf("%w, because %s", errLastCopy, missing)
	}
	return nil
}

func (c *cluster) justStopped(o placedOSD, now time.Time) bool {
	return slices.ContainsFunc(c.Downs, func(d downStamp) bool { return d.ID == o.ID && d.isRecent(now) })
}

// downStamp is the time when an OSD last went down, by the monitor's clock.
type downStamp struct {
	ID    int    `json:"osd"`
	Stamp string `json:"down_stamp"` // 0.000000: never
}

// isRecent reports whether the placement group states may predate the OSD going down: the manager summarizes OSD
// reports every 5 s, and sends the summary to the monitor as often. The clocks may differ slightly.
func (d downStamp) isRecent(now time.Time) bool {
	at, err := time.Parse(stampLayout, d.Stamp)
	age := now.Sub(at)
	return err == nil && age < 30*time.Second && age > -time.Hour
}

// groupSummary is the output of ceph pg stat (PGMapDigest::print_oneline_summary in src/mon/PGMap.cc).
type groupSummary struct {
	Ready   bool `json:"pg_ready"` // every PG has reported since the manager started
	Summary struct {
		States []struct {
			Name  string `json:"name"`
			Count int    `json:"num"`
		} `json:"num_pg_by_state"`
		Unfound int `json:"unfound_objects"`
	} `json:"pg_summary"`
}

// unsafeStates are those of a placement group that may have no complete replica on the OSDs that are up.
var unsafeStates = []string{
	"down", "incomplete", "stale", "unknown", "peering", "creating", "recovery_unfound", "backfill_unfound",
}

// missing describes data that may have no complete replica on the remaining disks; empty if there is none. Placement
// groups in an unknown state count as missing.
func (g *groupSummary) missing() string {
	var reasons []string
	if !g.Ready {
		reasons = append(reasons, "not all placement groups have reported to the Ceph manager yet")
	}
	for _, s := range g.Summary.States {
		if inState(s.Name, unsafeStates...) {
			reasons = append(reasons, fmt.Sprintf("%d placement groups are %s", s.Count, s.Name))
		}
	}
	if g.Summary.Unfound > 0 {
		reasons = append(reasons, fmt.Sprintf("%d objects are unfound", g.Summary.Unfound))
	}
	return strings.Join(reasons, " and ")
}
