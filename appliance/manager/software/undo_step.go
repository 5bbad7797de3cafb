package software

import (
	"cmp"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// observeRollback is [observe] for a host of an undo.
func observeRollback(
	hu *api.HostUpdate, h *api.Host, u *api.Update, now time.Time, overdue overdueFunc,
) (targets []target, fault string) {
	s := h.Software
	hu.Note = ""
	if s.Rollback == "" { // otherwise the host's phase is that of the undone update
		if hu.Phase != s.Phase || s.Phase.RollingBack() && isBlocked(h) && now.Sub(hu.Progressed) > 5*time.Minute {
			hu.Progressed = now
		}
		hu.Phase = s.Phase
	}
	ended := s.Rollback == "" && !s.Updating()
	why := ""
	healthy := h.Availability == api.Available || hu.WasUnhealthy && isUnhealthy(h) ||
		onlyCloudFails(h) && now.Sub(hu.Progressed) > cloudGrace
	switch timedOut, limit := overdue(hu); {
	case ended && runs(h, u) && healthy:
		hu.State = done
		hu.Finished = now
		hu.Phase = api.UpdateRolledBack
		hu.Progress = 100
		return []target{{hu.Host, false}}, ""
	case ended && !runs(h, u):
		why = cmp.Or(s.Error, "it has not changed its release")
	case timedOut:
		why = fmt.Sprintf("no progress for %s, last phase %s", limit, orUnknown(string(hu.Phase)))
	case ended && isUnhealthy(h):
		hu.Note = fmt.Sprintf("it is %s: %s; see roost host health %s", h.Availability, h.Reason, h.Name)
		return nil, ""
	default:
		if s.Phase == api.UpdateRollingBack {
			hu.Note = h.Reason // why it has not restarted yet
		}
		return nil, ""
	}
	hu.State = failed
	hu.Finished = now
	hu.Failure = &api.Failure{Release: u.Release.Digest, Version: u.Release.Version, Reason: why, Time: now}
	return []target{{hu.Host, false}}, fmt.Sprintf("host %s has not rolled back: %s%s", h.Name, why, stillRuns(h))
}

// awaitDatabases reports whether an undo whose hosts have finished must wait for the restore of OpenStack's databases,
// and sets its reason. Each failed restore pauses it once.
func awaitDatabases(u *api.Update, site siteState) bool {
	db := site.databases
	waits := u.Undone.Loses && site.databases.Series == u.Undone.Series
	for _, h := range site.hosts {
		waits = waits && !keepsDatabases(h, db.Series)
	}
	switch {
	case !waits && (u.Undone.Series == "" || !db.Restore.Pending()):
		return false
	case db.Restore.Error != "" && db.Restore.ID != u.Undone.FailedRestore:
		u.State = api.Paused
		u.SetReason("", "cannot restore OpenStack's databases: "+db.Restore.Error)
		u.Undone.FailedRestore = db.Restore.ID
	default:
		u.SetReason("", "waiting for OpenStack's databases to return to their snapshot")
	}
	return true
}

// keepsDatabases reports whether a host is a controller whose release has a series of OpenStack.
func keepsDatabases(h *api.Host, series images.Version) bool {
	if h.Phase != api.InService || !h.Personality.RunsControlPlane() || h.Software.Running == nil {
		return false
	}
	s := h.Software.Running.Declaration.Of(images.OpenStack)
	return s != nil && s.Name == series
}

// cloudGrace is how long an undo waits for OpenStack on a host that has rolled back, so that the next host's VMs can
// migrate to it.
const cloudGrace = 5 * time.Minute

// onlyCloudFails reports whether a host is up, and all its failing health gates are OpenStack's. They must not block an
// undo, because they may not pass before the last controller has rolled back and the databases are restored.
func onlyCloudFails(h *api.Host) bool { return onlyFails(h, images.OpenStack) }

// onlyFails reports whether a host is up, and all its failing health gates are those of one family of components.
func onlyFails(h *api.Host, family string) (fails bool) {
	for _, f := range h.Findings {
		if f.Kind == api.GateFinding && api.Describe(f.Name).Family != family {
			return false
		}
		fails = fails || f.Kind == api.GateFinding
	}
	return fails && h.Availability != api.Offline
}
