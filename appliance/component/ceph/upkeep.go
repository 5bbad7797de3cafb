package ceph

import (
	"context"
	"log/slog"
	"time"

	"roost/appliance/component/ceph/osd"
	"roost/appliance/spec"
	"roost/images/sleep"
)

const upkeepInterval = 10 * time.Second

// upkeep is the loop that repairs and adjusts this host's own daemons. It is separate from the steps, which a broken
// daemon can block, and from [dataLoop], in which a fence must not wait for a broken disk.
type upkeep struct {
	config    func() *spec.Config
	installed func(*spec.Config) *reconciler // see [Agent.installed]
	Log       *slog.Logger                   // may be nil
}

// run runs the loop until ctx is canceled.
func (u *upkeep) run(ctx context.Context) {
	sizes := cacheSizes{}
	delays := osd.Backoffs{}
	for logged := ""; sleep.Aligned(ctx, upkeepInterval); {
		r := u.installed(u.config())
		if r == nil {
			continue
		}
		review := func(ctx context.Context) error { return r.supervisor.ReviewBackoffs(ctx, delays) }
		resize := func(ctx context.Context) error { return r.repairer.resizeCaches(ctx, sizes) }
		err := runParts(ctx, r.repairer.runRepair, review, r.supervisor.LabelDisks, resize, r.repairer.limitCrashDumps)
		if err == nil {
			logged = ""
		} else if ctx.Err() == nil && err.Error() != logged && u.Log != nil {
			logged = err.Error()
			u.Log.Warn("cannot maintain the daemons of Ceph", "error", err)
		}
	}
}
