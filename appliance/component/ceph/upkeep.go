package ceph

import (
	"context"
	"errors"
	"time"

	"roost/appliance/spec"
	"roost/images/sleep"
)

const upkeepInterval = 10 * time.Second

// upkeep is the state of [Agent.maintain], which is its only user.
type upkeep struct {
	cacheSizes map[string]int64    // that running daemons have accepted, by their names
	backoffs   map[string]*backoff // by the UUID of the OSD
}

// maintain repairs and adjusts this host's own daemons until ctx is canceled. It is separate from the steps, which a
// broken daemon can block, and from the coordinator's loop, in which a fence must not wait for a broken disk.
func (a *Agent) maintain(ctx context.Context) {
	a.upkeep = upkeep{cacheSizes: map[string]int64{}, backoffs: map[string]*backoff{}}
	for logged := ""; sleep.Aligned(ctx, upkeepInterval); {
		var config *spec.Config
		a.update(func() { config = a.config })
		b := a.installed(config)
		if b == nil {
			continue
		}
		err := runParts(ctx, b.runRepair, b.reviewBackoffs, b.labelDisks, b.resizeCaches, b.limitCrashDumps)
		if err == nil {
			logged = ""
		} else if ctx.Err() == nil && err.Error() != logged && a.Log != nil {
			logged = err.Error()
			a.Log.Warn("cannot maintain the daemons of Ceph", "error", err)
		}
	}
}

// runParts runs all parts of a pass, each with its own timeout.
func runParts(ctx context.Context, parts ...func(context.Context) error) (err error) {
	for _, part := range parts {
		within, cancel := context.WithTimeout(ctx, passTimeout)
		err = errors.Join(err, part(within))
		cancel()
	}
	return err
}
