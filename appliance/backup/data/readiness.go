package data

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/sleep"
)

// blocker is a reason why the site's data cannot be read or written yet.
type blocker struct {
	component, reason string
	since             time.Time // zero if it is unknown
}

// awaitComponents waits for a limited time until the components with data are ready. It then lets the job try, which
// can still serve the other components. Only a restore of all items waits for a component that has long been down.
func (r *run) awaitComponents(ctx context.Context) error {
	all := r.job.Restore != nil && r.job.Restore.All
	shown := stepOpening
	r.underWay.Store("") // an interrupted job begins again
	for start := time.Now(); ; {
		var found *blocker
		err := r.config.Store.View(ctx, func(tx *store.Tx) error {
			r.placement = store.Placement(tx)
			var hosts []*api.Host
			if time.Since(r.activated) >= r.waits.reports {
				hosts = store.Hosts().Scan(tx)
			}
			for _, b := range blockers(r.site, r.placement, hosts) {
				if r.action == ActionFrequent && b.component != "ceph" { // the disks of the others must not wait
					continue
				}
				if found == nil && (all || b.since.IsZero() || tx.Now().Sub(b.since) < r.waits.components) {
					found = &b
				}
			}
			return nil
		})
		if err != nil || found == nil {
			return err
		}
		if time.Since(start) >= r.waits.components {
			return r.note(ctx, fmt.Sprintf("%s is not ready: %s; see roost site status", found.component, found.reason))
		}
		if step := api.Sanitize("waiting for "+found.component+": "+found.reason, maxError); step != shown {
			shown = step
			r.underWay.Store(r.job.ID)
			if err := r.op.CancelableStep(ctx, step); err != nil {
				return err
			}
		}
		if !sleep.For(ctx, r.waits.poll) {
			return ctx.Err()
		}
	}
}

// blockers returns the components with data that are not ready, in the order in which they start.
func blockers(site *spec.SiteConfig, p *api.Placement, hosts []*api.Host) (out []blocker) {
	check := func(enabled bool, component string) {
		if b := componentBlocker(component, hosts); enabled && b != nil {
			out = append(out, *b)
		}
	}
	if p.Rebuild != nil {
		out = append(out, blocker{component: "ceph", reason: "it is being rebuilt"})
	}
	check(site.Ceph != nil, "ceph")
	check(site.Kubernetes != nil, "kubernetes")
	check(site.OpenStack != nil, "openstack-controller")
	if site.OpenStack != nil && p.Databases.Restore.Pending() {
		out = append(out, blocker{component: "openstack-controller", reason: "its databases are being restored"})
	}
	return out
}

// componentBlocker returns nil if a component is ready on a host that is up.
func componentBlocker(component string, hosts []*api.Host) *blocker {
	found := &blocker{component: component, reason: "no host has reported it"}
	for _, h := range hosts {
		c := h.Component(component)
		switch {
		case c == nil || h.Availability == api.Offline:
		case c.State == api.Ready || c.Serving && c.Step == "health": // a warning of Ceph may never end
			return nil
		case c.State == api.Failed:
			found = &blocker{component: component, reason: cmp.Or(c.Reason, c.Step), since: c.Since}
		default:
			found = &blocker{component: component, reason: cmp.Or(c.Step, c.Reason), since: c.Since}
		}
	}
	return found
}
