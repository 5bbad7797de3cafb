package software

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/hold"
	"roost/appliance/spec"
)

// States of a host in an update.
const (
	waiting = "waiting"
	running = "running"
	done    = "done"
	failed  = "failed"
	skipped = "skipped"
)

// target changes the target release of a host.
type target struct {
	host   string
	update bool // set the update's release; if false, the host keeps its current one
}

// siteState is the state of the site that an update depends on.
type siteState struct {
	hosts       map[string]*api.Host
	controllers Controllers
	holds       *hold.Holds // blocking alarms; may be nil
	alarms      []*api.Alarm
	databases   api.CloudDatabases
	stopsCeph   bool           // see [stopsCeph]
	window      *spec.Schedule // nil if the site has none
	windowError error
	rate        int64 // download limit of each host in bytes per second; 0 is unlimited
	now         time.Time
}

// step advances an update based on the current state of its hosts. It returns the new update and the targets to write.
// It is idempotent: with the targets written and the same state, it returns the same update and no targets. overdue
// reports whether a host exceeded its time limit, and the limit. successor, if set, is the controller that must become
// active before the update can continue.
func step(u *api.Update, site siteState, overdue overdueFunc) (_ *api.Update, _ []target, successor string) {
	next := *u
	next.Hosts = slices.Clone(u.Hosts)
	var targets []target
	var fault string
	for i := range next.Hosts {
		t, why := observe(&next.Hosts[i], site.hosts[next.Hosts[i].Host], &next, site.now, overdue)
		targets = append(targets, t...)
		if why != "" && fault == "" {
			fault = why
		}
	}
	if fault == "" {
		fault = watchCanaries(&next, site)
	}
	next.WaitsFor = ""
	requested := next.State == api.Paused && next.PausedBy != ""
	switch {
	case fault != "" && (next.State == api.Running || requested):
		next.State = api.Paused
		next.PausedBy = ""
		next.SetReason("", fault)
	case requested && finished(&next): // no host is left to hold back
		next.State = api.Running
		next.PausedBy = ""
	}
	if next.State != api.Running {
		return &next, targets, ""
	}
	started, successor, blocked := start(&next, site)
	targets = append(targets, started...)
	if next.WaitsFor == api.WaitsForWindow && u.State == api.Running && u.Reason != "" && u.WaitsFor == "" &&
		count(u, running) == 0 {
		next.WaitsFor = "" // a blocker has cost it an entire window, so the wait raises an alarm
	}
	switch {
	case finished(&next) && awaitDatabases(&next, site):
	case finished(&next):
		next.State = api.Done
		next.Finished = site.now
		next.SetReason("", "")
		if !allDone(&next) {
			next.SetReason("", summary(&next))
		}
	default:
		blocked.record(&next) // the update continues automatically once the blocker is gone
	}
	return &next, targets, successor
}

type overdueFunc = func(*api.HostUpdate) (bool, time.Duration)

// observe advances one host that is being updated, based on its reported status. If the host failed, fault is the
// reason to pause the update.
func observe(
	hu *api.HostUpdate, h *api.Host, u *api.Update, now time.Time, overdue overdueFunc,
) (targets []target, fault string) {
	if hu.State != running {
		return nil, ""
	}
	if h == nil {
		hu.State = skipped
		hu.Finished = now
		return nil, ""
	}
	if u.Undoes != "" {
		return observeRollback(hu, h, u, now, overdue)
	}
	if h.Software.Attempt == "" { // set when the host started; only a rollback removes it
		hu.State = skipped
		hu.Finished = now
		hu.Note = "rolled back on request"
		return nil, ""
	}
	attempted := h.Software.Attempted == h.Software.Attempt
	// A restarted download counts as progress only once it exceeds its previous maximum.
	if attempted && (h.Software.Written > hu.Written || h.Software.Progress > hu.Progress) {
		hu.Written = max(hu.Written, h.Software.Written)
		hu.Progressed = now
	}
	if attempted && (h.Software.Written > 0 || runs(h, u) && h.Software.Saved > 0) { // else it is of an earlier update
		hu.Saved = h.Software.Saved
	}
	// Waiting for Ceph has no time limit. The interval avoids a write for each step.
	restarts := h.Software.Phase == api.UpdateArmed || h.Software.UpdatesLoader()
	if restarts && isBlocked(h) && now.Sub(hu.Progressed) > 5*time.Minute {
		hu.Progressed = now
	}
	hu.Note = ""
	if attempted || runs(h, u) { // otherwise the host's phase is that of an earlier update
		hu.Phase = h.Software.Phase
		hu.Progress = h.Software.Progress
	}
	refused := slices.IndexFunc(h.Software.Failures, func(f api.Failure) bool {
		return f.Release == u.Release.Digest && !slices.Contains(h.Software.Cleared, f.Release)
	})
	timedOut, limit := overdue(hu)
	switch {
	case attempted && refused >= 0 && !h.Software.Phase.RollingBack():
		failure := h.Software.Failures[refused]
		failure.Log = lastLines(failure.Log, maxLog)
		hu.Failure = &failure
		fault = fmt.Sprintf("%[2]s failed on host %[1]s: %[3]s%[4]s",
			h.Name, u.Release.Version, failure.Reason, stillRuns(h))
	case hasCommitted(h, u) && !h.Software.UpdatesLoader() &&
		(h.Availability == api.Available || hu.WasUnhealthy && isUnhealthy(h)):
		hu.State = done
		hu.Finished = now
		hu.Phase = api.UpdateCommitted
		hu.Progress = 100
		hu.Note = loaderNote(h)
		return []target{{hu.Host, false}}, ""
	case attempted && (h.Software.Phase == api.UpdateRefused || h.Software.Phase == api.UpdateFailed):
		hu.Failure = &api.Failure{
			Release: u.Release.Digest, Version: u.Release.Version, Reason: h.Software.Error, Time: now,
		}
		fault = fmt.Sprintf("host %s cannot install %s: %s%s",
			h.Name, u.Release.Version, h.Software.Error, stillRuns(h))
	case timedOut:
		why := fmt.Sprintf("no progress for %s, last phase %s", limit, orUnknown(string(hu.Phase)))
		if !attempted && h.Software.Error != "" {
			why = fmt.Sprintf("not started after %s: %s", limit, h.Software.Error)
		}
		hu.Failure = &api.Failure{Release: u.Release.Digest, Version: u.Release.Version, Reason: why, Time: now}
		fault = fmt.Sprintf("host %s: %s", h.Name, why)
	default:
		switch {
		case h.Software.UpdatesLoader():
			hu.Note = strings.TrimSuffix("updating its boot loader; "+h.Reason, "; ")
		case runs(h, u) && !h.Software.Updating() && isUnhealthy(h):
			hu.Note = fmt.Sprintf("it is %s: %s; see roost host health %s, or run roost host rollback %[3]s",
				h.Availability, h.Reason, h.Name)
		case !attempted && now.Sub(hu.Started) > reportDelay:
			hu.Note = h.Software.Error
		case attempted && h.Software.Phase == api.UpdateArmed:
			hu.Note = h.Reason // why it has not restarted yet
		}
		return nil, ""
	}
	hu.State = failed
	hu.Finished = now
	return []target{{hu.Host, false}}, fault
}

// reportDelay is the time that a host needs to receive an update and report on it. Until then, its error can be that of
// an earlier update.
const reportDelay = 15 * time.Second

// maxLog is the number of bytes of a failed boot's journal that an update includes; the host's record has all of it.
// An update is one object in the store, and up to 64 of its hosts may fail together.
const maxLog = 8 << 10

// lastLines returns the last lines that fit into limit bytes of JSON.
func lastLines(lines []string, limit int) []string {
	for i := len(lines) - 1; i >= 0; i-- {
		limit -= len(lines[i]) + 3
		if limit < 0 { // quotes and comma
			return lines[i+1:]
		}
	}
	return lines
}

// stillRuns returns a suffix that names the release that a host runs after a failed update.
func stillRuns(h *api.Host) string {
	if h.Software.Running == nil {
		return ""
	}
	return "; it runs " + string(h.Software.Running.Version)
}

// start starts waiting hosts, healthy ones first. A host that is unhealthy or has an alarm starts alone, when no other
// can: the release may fix it, and the update engine requires only the gates that passed before. blocked is the reason
// for waiting, if any.
func start(u *api.Update, site siteState) (targets []target, successor string, blocked blocker) {
	targets, successor, blocked, last := startHealthy(u, site)
	if last == nil || count(u, running) > 0 {
		return targets, successor, blocked
	}
	return []target{begin(u, last, isUnhealthy(site.hosts[last.Host]), site)}, "", blocker{}
}

func begin(u *api.Update, hu *api.HostUpdate, unhealthy bool, site siteState) target {
	hu.Canary = canarySlots(u) > 0
	if hu.Canary {
		acceptAlarms(hu, site)
	}
	hu.State = running
	hu.Started = site.now
	hu.Finished = time.Time{}
	hu.Failure = nil
	hu.Phase = ""
	hu.Progress = 0
	hu.Written = 0
	hu.Progressed = time.Time{}
	hu.WasUnhealthy = unhealthy
	hu.Saved = 0
	return target{hu.Host, true}
}

// startHealthy starts healthy hosts, up to the update's parallelism. Controllers go one by one, the active one last,
// and after all other hosts unless the update has them first. last is the first host that was deferred only for being
// unhealthy or having an alarm.
func startHealthy(
	u *api.Update, site siteState,
) (targets []target, successor string, blocked blocker, last *api.HostUpdate) {
	hosts := site.hosts
	for i := range u.Hosts {
		hu := &u.Hosts[i]
		h := hosts[hu.Host]
		if hu.State != waiting {
			continue
		}
		switch {
		case h == nil:
			hu.State = skipped
			hu.Finished = site.now
			continue
		case hasCommitted(h, u):
			hu.State = done
			hu.Started = site.now
			hu.Finished = site.now
			hu.Phase = api.UpdateCommitted
			hu.Progress = 100
			if u.Undoes != "" {
				hu.Phase = api.UpdateRolledBack
			}
			continue
		}
		if count(u, running) >= maxParallel(u, h, hosts) || waitsForGroup(u, h, hosts) {
			return targets, "", blocked, last
		}
		if d := scheduled(u, hu, site); d != nil { // before any handover, and before an offline host is skipped
			u.WaitsFor = d.waitsFor
			return targets, "", d.blocker, nil
		}
		if leavesBehind(u.Despite, h) {
			hu.State = skipped
			hu.Finished = site.now
			hu.Note = leftBehind
			continue
		}
		held := site.holds.On(h)
		why := blocker{reason: skew(h, &u.Release, maps.Values(hosts))}
		if !site.stopsCeph {
			why = cmp.Or(dataBlocker(u, h, hosts), why)
		}
		if why.reason != "" && !held.Stops() {
			blocked = cmp.Or(blocked, why)
			if h.Personality.RunsControlPlane() {
				return targets, "", blocked, last
			}
			continue
		}
		if h.Personality.RunsControlPlane() && !held.Stops() {
			if other := site.controllers.restartBlocker(h, hosts); other != "" {
				return targets, "", blocker{reason: other}, nil
			}
			ready, successor, why := site.controllers.turn(u, h, hosts)
			if why != "" {
				return targets, successor, blocker{reason: why}, nil
			}
			if !ready {
				continue
			}
		}
		reason := site.controllers.quorumBlocker(h, hosts)
		if reason == "" && !h.Personality.RunsControlPlane() && site.controllers.votes(h.ID) {
			reason = site.controllers.restartBlocker(h, hosts)
		}
		if reason != "" {
			blocked = cmp.Or(blocked, blocker{reason: reason})
			continue
		}
		if h.Availability != api.Available || h.Software.Trial || held.Stops() {
			blocked = cmp.Or(blocked, hostBlocker(h, held))
			if last == nil && isUnhealthy(h) && !h.Software.Trial && !held.Stops() {
				last = hu
			}
			if h.Personality.RunsControlPlane() {
				return targets, "", blocked, last
			}
			continue
		}
		if held != nil && !h.Personality.RunsControlPlane() { // controllers are last and alone anyway
			last = cmp.Or(last, hu)
			continue
		}
		targets = append(targets, begin(u, hu, false, site))
	}
	return targets, "", blocked, last
}

// hostBlocker explains why a host does not start, and how to proceed.
func hostBlocker(h *api.Host, held *hold.Hold) blocker {
	reason := fmt.Sprintf("waiting for host %s, which is %s", h.Name, orUnknown(string(h.Availability)))
	if held.Stops() {
		reason = fmt.Sprintf("held back by %s", held)
	}
	switch {
	case h.Availability == api.Offline:
		return blockedByAlarm(reason+"; or continue without the host", offlineKind)
	case held.Stops() && !isUnreachable(h):
		return blockedByAlarm(reason+", or continue", held.Alarm.Kind)
	}
	return blocker{reason: reason}
}

const (
	offlineKind = "host-offline"
	leftBehind  = "offline; a later update must include it"
)

// leavesBehind reports whether an update skips a host because it is offline.
func leavesBehind(despite []string, h *api.Host) bool {
	return h.Availability == api.Offline && slices.Contains(despite, offlineKind)
}

// isUnreachable reports whether a host is in a state in which it cannot be updated.
func isUnreachable(h *api.Host) bool { return h.Availability != api.Available && !isUnhealthy(h) }

// isUnhealthy reports whether a host is up but fails a health gate of its release.
func isUnhealthy(h *api.Host) bool {
	return h.Availability == api.Failed || h.Availability == api.Degraded ||
		h.Availability == api.Starting && slices.ContainsFunc(h.Findings, api.Finding.WaitsOnTrial)
}

// maxParallel returns how many hosts may be updating at the same time, including h.
func maxParallel(u *api.Update, h *api.Host, hosts map[string]*api.Host) int {
	if h.Personality.RunsControlPlane() {
		return 1
	}
	return max(1, u.Parallelism)
}

// goesFirst reports whether a host is in the first of an update's two groups, the controllers and the other hosts.
func goesFirst(u *api.Update, h *api.Host) bool {
	return h.Personality.RunsControlPlane() == u.ControllersFirst
}

// waitsForGroup reports whether a host is in the second group while hosts of the first are waiting or being updated.
func waitsForGroup(u *api.Update, h *api.Host, hosts map[string]*api.Host) bool {
	return !goesFirst(u, h) && slices.ContainsFunc(u.Hosts, func(hu api.HostUpdate) bool {
		other := hosts[hu.Host]
		return other != nil && goesFirst(u, other) && (hu.State == waiting || hu.State == running)
	})
}

// hasCommitted reports whether a host runs the release of an update and keeps it. After a failed trial, it still runs
// that release until it restarts, and may be available.
func hasCommitted(h *api.Host, u *api.Update) bool {
	return runs(h, u) && !h.Software.Trial && h.Software.Phase != api.UpdateRollingBack
}

// runs reports whether a host runs the release of an update. For an undo, that is any but the undone one, because the
// hosts may have had different releases before.
func runs(h *api.Host, u *api.Update) bool {
	if u.Undoes != "" {
		return h.Software.Running != nil && h.Software.Running.Digest != u.Undone.Release
	}
	return h.Software.Running != nil && h.Software.Running.Digest == u.Release.Digest
}

func count(u *api.Update, state string) (n int) {
	for _, hu := range u.Hosts {
		if hu.State == state {
			n++
		}
	}
	return n
}

func finished(u *api.Update) bool { return count(u, waiting)+count(u, running)+count(u, failed) == 0 }

func allDone(u *api.Update) bool { return count(u, done) == len(u.Hosts) }

func summary(u *api.Update) string {
	var parts []string
	for _, state := range []string{done, failed, skipped} {
		if n := count(u, state); n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, state))
		}
	}
	return strings.Join(parts, ", ")
}

func orUnknown(s string) string {
	if s == "" {
		return "unknown"
	}
	return s
}
