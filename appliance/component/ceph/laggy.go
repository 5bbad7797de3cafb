package ceph

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"
)

// repeerInterval keeps an OSD below the five markdowns in ten minutes after which it exits.
const repeerInterval = 3 * time.Minute

// passLaggy works around https://tracker.ceph.com/issues/61650. If the read lease of a placement group with one OSD
// expires, Ceph 18 blocks its I/O until it peers again. ceph pg repeer needs a second OSD, so this marks the OSD down,
// and it returns immediately.
func (b *reconciler) passLaggy(ctx context.Context) error {
	if c := b.cachedStatus(); c == nil || !c.any("laggy") || c.Health.Checks["SLOW_OPS"].Severity == "" ||
		b.Now().Sub(b.repeered).Abs() < repeerInterval {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout) // a fence must not wait for a lost manager
	defer cancel()
	var dump struct {
		Groups []groupMapping `json:"pg_stats"`
	}
	var current osdMap
	if err := b.query(ctx, &dump, "pg", "dump", "pgs_brief"); err != nil {
		return err
	}
	if err := b.query(ctx, &current, "osd", "dump"); err != nil {
		return err
	}
	ids := current.stuckOSDs(dump.Groups)
	if len(ids) == 0 {
		return nil
	}
	if b.repeered = b.Now(); b.Log != nil {
		b.Log.Warn("marking OSDs down to unblock their laggy placement groups", "osds", ids)
	}
	return b.change(ctx, append([]string{"osd", "down"}, ids...)...)
}

// stuckOSDs returns the OSDs that serve a laggy placement group alone, and may be marked down. Those of a survivor,
// which have the flag nodown, must stay up once the other server has returned.
func (m osdMap) stuckOSDs(groups []groupMapping) (ids []string) {
	if strings.Contains(m.Flags, "noup") {
		return nil
	}
	others := slices.ContainsFunc(m.OSDs, func(o member) bool { return o.Up == 1 && !o.hasNodown() })
	for _, o := range m.OSDs {
		if o.Up == 0 || slices.Contains(o.State, "noup") || others && o.hasNodown() {
			continue
		}
		if slices.ContainsFunc(groups, func(g groupMapping) bool {
			return inState(g.State, "laggy") && slices.Equal(g.Acting, []int{o.ID})
		}) {
			ids = append(ids, strconv.Itoa(o.ID))
		}
	}
	return ids
}
