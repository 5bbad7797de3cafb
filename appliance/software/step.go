package software

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault/hold"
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
	update bool // to the update's release; false: the host keeps its current one
}

// surroundings are what an update depends on.
type surroundings struct {
	hosts       map[string]*api.Host
	controllers Controllers
	holds       *hold.Holds // of the alarms of the site; nil: nothing is wrong
	now         time.Time
}

// step advances an update, based on the current state of its hosts. It returns the new update and the targets to
// write. Called again after the targets were written, with the same facts, it returns the same update and no targets.
// overdue reports whether a host exceeded its time limit, and the limit. successor is the controller that has to take
// over before the update can go on; empty: none.
func step(u *api.Update, site surroundings, overdue overdueFunc) (_ *api.Update, _ []target, successor string) {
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
	requested := next.State == api.Paused && next.PausedBy != ""
	switch {
	case fault != "" && (next.State == api.Running || requested):
		next.State, next.PausedBy, next.Reason = api.Paused, "", fault
	case requested && finished(&next): // no host is left to hold back
		next.State, next.PausedBy = api.Running, ""
	}
	if next.State != api.Running {
		return &next, targets, ""
	}
	started, successor, blocked := start(&next, site)
	targets = append(targets, started...)
	switch {
	case finished(&next):
		next.State, next.Finished, next.Reason = api.Done, site.now, ""
		if !everywhere(&next) {
			next.Reason = summary(&next)
		}
	default:
		next.Reason = blocked // the update continues by itself when that host is back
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
		hu.State, hu.Finished = skipped, now
		return nil, ""
	}
	if h.Software.Attempt == "" { // it had one since it started, and only a rollback removes it
		hu.State, hu.Finished, hu.Note = skipped, now, "rolled back on request"
		return nil, ""
	}
	answered := h.Software.Attempted == h.Software.Attempt
	// A download that starts over is no progress until it gets further than before.
	if answered && (h.Software.Written > hu.Written || h.Software.Progress > hu.Progress) {
		hu.Written, hu.Progressed = max(hu.Written, h.Software.Written), now
	}
	hu.Phase, hu.Progress, hu.Note = h.Software.Phase, h.Software.Progress, ""
	refused := slices.IndexFunc(h.Software.Failures, func(f api.Failure) bool {
		return f.Release == u.Release.Digest && !slices.Contains(h.Software.Cleared, f.Release)
	})
	late, limit := overdue(hu)
	switch {
	case answered && refused >= 0 && !h.Software.Phase.RollingBack():
		failure := h.Software.Failures[refused]
		failure.Log = ending(failure.Log, mostLog)
		hu.Failure = &failure
		fault = fmt.Sprintf("%[2]s failed on host %[1]s: %[3]s%[4]s",
			h.Name, u.Release.Version, failure.Reason, stillRuns(h))
	case runs(h, u) && !h.Software.Trial && (h.Availability == api.Available || hu.Ailing && unwell(h)):
		hu.State, hu.Finished, hu.Phase, hu.Progress = done, now, api.UpdateCommitted, 100
		return []target{{hu.Host, false}}, ""
	case answered && (h.Software.Phase == api.UpdateRefused || h.Software.Phase == api.UpdateFailed):
		hu.Failure = &api.Failure{
			Release: u.Release.Digest, Version: u.Release.Version, Reason: h.Software.Error, Time: now,
		}
		fault = fmt.Sprintf("host %s cannot install %s: %s%s",
			h.Name, u.Release.Version, h.Software.Error, stillRuns(h))
	case late:
		why := fmt.Sprintf("no progress for %s, last phase %s", limit, orNone(string(hu.Phase)))
		if !answered && h.Software.Error != "" {
			why = fmt.Sprintf("not started after %s: %s", limit, h.Software.Error)
		}
		hu.Failure = &api.Failure{Release: u.Release.Digest, Version: u.Release.Version, Reason: why, Time: now}
		fault = fmt.Sprintf("host %s: %s", h.Name, why)
	default:
		if !answered {
			hu.Note = h.Software.Error
		} else if h.Software.Phase == api.UpdateArmed {
			hu.Note = h.Reason // why it has not restarted yet
		}
		return nil, ""
	}
	hu.State, hu.Finished = failed, now
	return []target{{hu.Host, false}}, fault
}

// mostLog is how many bytes of a failed boot's journal an update includes; the host's record has all of it. An update
// is one object in the store, and up to 64 of its hosts may fail together.
const mostLog = 8 << 10

// ending returns the last lines that fit into most bytes.
func ending(lines []string, most int) []string {
	for i := len(lines) - 1; i >= 0; i-- {
		if most -= len(lines[i]) + 3; most < 0 { // quotes and comma
			return lines[i+1:]
		}
	}
	return lines
}

// stillRuns says which release a host runs after a failed update.
func stillRuns(h *api.Host) string {
	if h.Software.Running == nil {
		return ""
	}
	return "; it runs " + string(h.Software.Running.Version)
}

// start starts waiting hosts, healthy ones first. An unhealthy host, or one with an alarm, starts alone, when no other
// can: the release may repair it, and the update engine requires only those gates that passed before. blocked says what
// the update is waiting for.
func start(u *api.Update, site surroundings) (targets []target, successor, blocked string) {
	targets, successor, blocked, last := startHealthy(u, site)
	if last == nil || count(u, running) > 0 {
		return targets, successor, blocked
	}
	return []target{begin(last, unwell(site.hosts[last.Host]), site.now)}, "", ""
}

func begin(hu *api.HostUpdate, unhealthy bool, now time.Time) target {
	hu.State, hu.Started, hu.Finished, hu.Failure = running, now, time.Time{}, nil
	hu.Phase, hu.Progress, hu.Written, hu.Progressed, hu.Ailing = "", 0, 0, time.Time{}, unhealthy
	return target{hu.Host, true}
}

// startHealthy starts healthy hosts, up to the update's parallelism. Controllers wait for all others and go one by
// one, the active one last. last is the first host that would have started if nothing were wrong with it.
func startHealthy(
	u *api.Update, site surroundings,
) (targets []target, successor, blocked string, last *api.HostUpdate) {
	hosts := site.hosts
	for i := range u.Hosts {
		hu := &u.Hosts[i]
		h := hosts[hu.Host]
		if hu.State != waiting {
			continue
		}
		switch {
		case h == nil:
			hu.State, hu.Finished = skipped, site.now
			continue
		case runs(h, u) && !h.Software.Trial:
			hu.State, hu.Started, hu.Finished = done, site.now, site.now
			hu.Phase, hu.Progress = api.UpdateCommitted, 100
			continue
		}
		if count(u, running) >= room(u, h, hosts) || h.Personality.RunsControlPlane() && others(u, hosts) {
			return targets, "", blocked, last
		}
		if leavesBehind(u.Despite, h) {
			hu.State, hu.Finished, hu.Note = skipped, site.now, leftBehind
			continue
		}
		held := site.holds.On(h)
		if h.Personality.RunsControlPlane() && !held.Stops() {
			if other := site.controllers.restless(h, hosts); other != "" {
				return targets, "", other, nil
			}
			ready, successor, why := site.controllers.turn(u, h, hosts)
			if why != "" {
				return targets, successor, why, nil
			}
			if !ready {
				continue
			}
		}
		needs := site.controllers.needs(h, hosts)
		if needs == "" && !h.Personality.RunsControlPlane() && site.controllers.votes(h.ID) {
			needs = site.controllers.restless(h, hosts)
		}
		if needs != "" {
			blocked = cmp.Or(blocked, needs)
			continue
		}
		if h.Availability != api.Available || h.Software.Trial || held.Stops() {
			blocked = cmp.Or(blocked, waitsFor(h, held))
			if last == nil && unwell(h) && !h.Software.Trial && !held.Stops() {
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
		targets = append(targets, begin(hu, false, site.now))
	}
	return targets, "", blocked, last
}

// waitsFor says why a host does not begin, and what to do.
func waitsFor(h *api.Host, held *hold.Hold) string {
	without := ""
	if h.Availability == api.Offline {
		without = "; or go on without the host with roost update resume --despite " + offlineKind
	}
	switch {
	case !held.Stops():
		return fmt.Sprintf("waiting for host %s, which is %s%s", h.Name, orNone(string(h.Availability)), without)
	case isAway(h):
		return fmt.Sprintf("held back by %s%s", held, without)
	}
	return fmt.Sprintf("held back by %s, or go on with roost update resume --despite %s", held, held.Alarm.Kind)
}

const (
	offlineKind = "host-offline"
	leftBehind  = "offline; a later update must include it"
)

// leavesBehind reports whether an update skips a host because it is offline.
func leavesBehind(despite []string, h *api.Host) bool {
	return h.Availability == api.Offline && slices.Contains(despite, offlineKind)
}

// isAway reports whether nobody can update a host now.
func isAway(h *api.Host) bool { return h.Availability != api.Available && !unwell(h) }

// unwell reports whether a host is up, but a gate of its release fails.
func unwell(h *api.Host) bool {
	return h.Availability == api.Failed || h.Availability == api.Degraded ||
		h.Availability == api.Starting && slices.ContainsFunc(h.Findings, api.Finding.WaitsOnTrial)
}

// room returns how many hosts may be updating at the same time, including h.
func room(u *api.Update, h *api.Host, hosts map[string]*api.Host) int {
	if h.Personality.RunsControlPlane() {
		return 1
	}
	return max(1, u.Parallelism)
}

// others reports whether hosts other than controllers are still waiting or being updated.
func others(u *api.Update, hosts map[string]*api.Host) bool {
	return slices.ContainsFunc(u.Hosts, func(hu api.HostUpdate) bool {
		h := hosts[hu.Host]
		return h != nil && !h.Personality.RunsControlPlane() && (hu.State == waiting || hu.State == running)
	})
}

func runs(h *api.Host, u *api.Update) bool {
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

func everywhere(u *api.Update) bool { return count(u, done) == len(u.Hosts) }

func summary(u *api.Update) string {
	var parts []string
	for _, state := range []string{done, failed, skipped} {
		if n := count(u, state); n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, state))
		}
	}
	return strings.Join(parts, ", ")
}

func orNone(s string) string {
	if s == "" {
		return "unknown"
	}
	return s
}
