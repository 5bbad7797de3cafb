package service

import (
	"slices"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/images"
)

// trialFailureTimeout is the time for which the control plane may fail on a controller that is on trial.
const trialFailureTimeout = time.Minute

// stepDatabases follows what the control plane reports about its databases, and orders their return to the snapshot
// when an update is undone.
func stepDatabases(p *api.Placement, f *facts) string {
	if d := &p.Databases; f.Config.OpenStack == nil && (d.Restore.ID != "" || d.Trial.Host != "") {
		d.Restore = api.CloudRestore{}
		d.Trial = api.CloudTrial{}
		return "the orders for OpenStack's databases end with its removal"
	}
	if f.Config.OpenStack == nil || len(p.OpenStack) == 0 {
		return ""
	}
	var have api.CloudDatabases
	if owner := f.Host(p.OpenStack[0].Host); site.Online(owner) {
		have = owner.Cloud().Databases
	}
	switch d := &p.Databases; {
	case d.Restore.ID != "" && have.Restored == d.Restore.ID:
		d.Restored = d.Restore.ID
		d.Restore = api.CloudRestore{}
		d.Series = have.Series
		return "OpenStack's databases are restored"
	case d.Restore.Pending() && have.Restore.ID == d.Restore.ID && have.Restore.Error != "":
		d.Restore.Error = api.Sanitize(have.Restore.Error, 300)
		return "the restore of OpenStack's databases has failed"
	case have.Series != "" && (have.Series != d.Series || have.Snapshot != d.Snapshot):
		if d.Series != "" && have.Series.Compare(d.Series) < 0 { // the rollback of their host has restored them
			d.Restored = "rollback-" + strconv.FormatInt(p.Revision, 10)
		}
		d.Series = have.Series
		d.Snapshot = have.Snapshot
		return "OpenStack's databases have the series " + string(d.Series)
	case f.undo != "" && f.undo != d.Restore.ID && f.undo != d.Restored && !d.Restore.Pending() && f.allOlder(p):
		d.Restore = api.CloudRestore{ID: f.undo, From: api.FromSnapshot}
		return "OpenStack's databases return to their snapshot"
	}
	return stepTrial(p, f)
}

// allOlder reports whether the databases on the volume have a newer series than every controller.
func (f *facts) allOlder(p *api.Placement) bool {
	return p.Cloud.FailsOver() && p.Databases.Series != "" && !slices.ContainsFunc(f.Hosts, func(h *api.Host) bool {
		return p.MayRunCloud(h) && h.Software.Running.SeriesOf(images.OpenStack).Compare(p.Databases.Series) >= 0
	})
}

// stepTrial has the first controller that installs a release take the control plane during its trial.
func stepTrial(p *api.Placement, f *facts) string {
	trial := &p.Databases.Trial
	owner := f.Host(p.OpenStack[0].Host)
	testable := func(h *api.Host) bool {
		return h != nil && p.Cloud.FailsOver() && !f.cloudHeld && p.MayRunCloud(h) && h.Lock == nil
	}
	if trial.Host != "" {
		switch h := f.Host(trial.Host); {
		case !testable(h) || h.Software.Wanted == nil && !h.Software.Updating():
			*trial = api.CloudTrial{}
			return "the trial of OpenStack's control plane has ended"
		case trial.Failed && !h.Software.Trial && h.Software.Phase != api.UpdateRollingBack:
			trial.Failed = false
			return "OpenStack's control plane may be tried on " + h.Name + " again"
		case !trial.Failed && h.Software.Trial && f.cloudFailedOn(h):
			trial.Failed = true
			return "OpenStack's control plane has failed during the trial of " + h.Name
		}
		return ""
	}
	if !site.Online(owner) || owner.Software.Running == nil || !owner.Component("openstack-controller").Serves() {
		return ""
	}
	for _, h := range f.Hosts {
		want := h.Software.Wanted
		if want != nil && testable(h) && !h.Software.Trial && want.Digest != owner.Software.Running.Digest &&
			want.SeriesOf(images.OpenStack).Compare(p.Databases.Series) >= 0 {
			trial.Host = h.ID
			return h.Name + " will take OpenStack's control plane during its trial"
		}
	}
	return ""
}

// cloudFailedOn reports whether the control plane, or its service group, has failed in a host's current boot.
func (f *facts) cloudFailedOn(h *api.Host) bool {
	c := h.Component("openstack-controller")
	return c != nil && c.State == api.Failed && !c.Serving && f.Now.Sub(c.Since) > trialFailureTimeout ||
		slices.ContainsFunc(f.cloudFailures, func(x api.InstanceFailure) bool { return x.BootID == h.BootID })
}
