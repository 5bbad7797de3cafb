package ceph

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/component"
)

// hasPurged returns nil if the cluster has no OSD of a disk that is marked as gone.
func (b *reconciler) hasPurged(context.Context) error {
	list, err := b.disks()
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.action == purge {
			return fmt.Errorf("OSD %d of disk %s, which is marked as gone, is still in the cluster",
				d.record.ID, d.Path)
		}
	}
	return nil
}

// purge removes the OSDs of disks that are marked as gone. Ceph recovers their data from other replicas.
func (b *reconciler) purge(ctx context.Context) error {
	b.invalidate()
	list, err := b.disks()
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.action != purge {
			continue
		}
		if d.record.ID >= 0 {
			if err := b.removeOSD(ctx, d); err != nil {
				return err
			}
		}
		if err := b.deleteRecord(d.record); err != nil {
			return err
		}
	}
	return nil
}

// removeOSD stops an OSD's units and purges it from the cluster. The manager's safe-to-destroy check never passes on a
// site with as many disks as replicas, so the purge is forced, after a check here that the disk holds no last replica.
// An OSD that is not in the OSD map was already purged.
func (b *reconciler) removeOSD(ctx context.Context, d disk) error {
	for _, u := range []component.Unit{d.record.unit(), d.record.mkfsUnit(b.fsid())} {
		if err := b.Machine.StopUnit(ctx, u.Name); err != nil {
			return err
		}
		if err := os.Remove(b.path(u.File().Path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	var dump struct {
		OSDs  []member    `json:"osds"`
		Downs []downStamp `json:"osd_xinfo"`
	}
	if err := b.query(ctx, &dump, b.asBootstrap("osd", "dump")...); err != nil {
		return err
	}
	if !slices.ContainsFunc(dump.OSDs, func(m member) bool { return m.ID == d.record.ID && m.UUID == d.record.UUID }) {
		return nil
	}
	for _, down := range dump.Downs {
		if down.ID == d.record.ID && down.isRecent(b.Now()) {
			return fmt.Errorf(
				"OSD %d has just stopped; waiting 30 seconds to verify that other disks have all of its data",
				d.record.ID,
			)
		}
	}
	var groups groupSummary
	if err := b.query(ctx, &groups, b.asBootstrap("pg", "stat")...); err != nil {
		return err
	}
	if missing := groups.missing(); missing != "" {
		return fmt.Errorf(
			"cannot purge OSD %d: disk %s may have the only copy of some data, because %s. Reconnect the disk and remove gone: true "+
				"from its entry. If the disk is lost, accept the loss of that data with 'ceph osd purge %[1]d --yes-i-really-mean-it'",
			d.record.ID,
			d.Path,
			missing,
		)
	}
	_, err := b.ceph(ctx, nil, b.asBootstrap("osd", "purge", strconv.Itoa(d.record.ID), "--yes-i-really-mean-it")...)
	return err
}

// downStamp is the time when an OSD last went down, by the monitor's clock.
type downStamp struct {
	ID    int    `json:"osd"`
	Stamp string `json:"down_stamp"` // 0.000000: never
}

// isRecent reports whether the placement group states may predate the OSD going down: the manager summarizes OSD
// reports every 5 s, and sends the summary to the monitor as often. The clocks may differ slightly.
func (d downStamp) isRecent(now time.Time) bool {
	at, err := time.Parse("2006-01-02T15:04:05.999999-0700", d.Stamp)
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

// missing describes data that may have no complete replica on the remaining disks; empty if there is none. Placement
// groups in an unknown state count as missing.
func (g *groupSummary) missing() string {
	unsafeStates := []string{
		"down",
		"incomplete",
		"stale",
		"unknown",
		"peering",
		"creating",
		"recovery_unfound",
		"backfill_unfound",
	}
	var reasons []string
	if !g.Ready {
		reasons = append(reasons, "not all placement groups have reported to the Ceph manager yet")
	}
	for _, s := range g.Summary.States {
		if slices.ContainsFunc(strings.Split(s.Name, "+"),
			func(state string) bool { return slices.Contains(unsafeStates, state) }) {
			reasons = append(reasons, fmt.Sprintf("%d placement groups are %s", s.Count, s.Name))
		}
	}
	if g.Summary.Unfound > 0 {
		reasons = append(reasons, fmt.Sprintf("%d objects are unfound", g.Summary.Unfound))
	}
	return strings.Join(reasons, " and ")
}

// active reports whether all data can be read and written.
func (g *groupSummary) active() bool {
	for _, s := range g.Summary.States {
		if !slices.Contains(strings.Split(s.Name, "+"), "active") {
			return false
		}
	}
	return g.Ready && g.Summary.Unfound == 0
}
