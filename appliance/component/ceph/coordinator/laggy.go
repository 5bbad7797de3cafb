package coordinator

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/component/ceph/client"
)

// laggyGroups unblocks laggy placement groups.
type laggyGroups struct {
	*Term
	repeered *time.Time // last markdown
}

const (
	repeerInterval = 3 * time.Minute // keeps an OSD below the five markdowns in ten minutes after which it exits
	maxRepeers     = 8               // placement groups in one pass, each with a process of ceph
)

// passLaggy works around https://tracker.ceph.com/issues/61650. If the read lease of a placement group with one OSD
// expires, Ceph 18 blocks its I/O until it peers again. ceph pg repeer needs a second OSD, so this marks the OSD down
// where it may, and the OSD returns immediately.
func (lg *laggyGroups) passLaggy(ctx context.Context) error {
	if c := lg.Cache.Cached(); c == nil || !c.AnyGroup("laggy") || c.Health.Checks["SLOW_OPS"].Severity == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, client.RequestTimeout) // a fence must not wait for a lost manager
	defer cancel()
	all, err := lg.Client.Groups(ctx)
	if err != nil {
		return err
	}
	current, err := lg.Client.OSDMap(ctx)
	if err != nil {
		return err
	}
	ids, groups := stuck(current, all)
	if len(groups) > 0 {
		return lg.repeer(ctx, groups[:min(len(groups), maxRepeers)])
	}
	if len(ids) == 0 || lg.Now().Sub(*lg.repeered).Abs() < repeerInterval {
		return nil
	}
	*lg.repeered = lg.Now()
	if lg.Log != nil {
		lg.Log.Warn("marking OSDs down to unblock their laggy placement groups", "osds", ids)
	}
	return lg.Cache.Change(ctx, client.MarkDown(ids))
}

func (lg *laggyGroups) repeer(ctx context.Context, groups []string) error {
	if lg.Log != nil {
		lg.Log.Warn("forcing laggy placement groups to peer again", "groups", groups)
	}
	var commands errgroup.Group // each waits for a commit of the monitors
	for _, id := range groups {
		commands.Go(func() error { return lg.Cache.Change(ctx, client.Repeer(id)) })
	}
	return commands.Wait()
}

// stuck returns the OSDs that serve a laggy placement group alone, and may be marked down. Those of a survivor, which
// have the flag nodown, must stay up once the other server has returned, so it returns their placement groups instead.
func stuck(m client.OSDMap, all []client.Group) (ids, groups []string) {
	others := slices.ContainsFunc(m.OSDs, func(o client.OSD) bool { return o.Up == 1 && !o.HasNodown() })
	for _, o := range m.OSDs {
		var laggy []string
		for _, g := range all {
			if slices.Equal(g.Acting, []int{o.ID}) && client.InState(g.State, "laggy") {
				laggy = append(laggy, g.ID)
			}
		}
		switch {
		case o.Up == 0 || laggy == nil:
		case others && o.HasNodown():
			groups = append(groups, laggy...)
		case !strings.Contains(m.Flags, "noup") && !slices.Contains(o.State, "noup"):
			ids = append(ids, strconv.Itoa(o.ID))
		}
	}
	return ids, groups
}
