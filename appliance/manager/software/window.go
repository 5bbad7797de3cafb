package software

import (
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// delay is the reason why the schedule does not let a host start yet.
type delay struct {
	waitsFor string    // see [api.Update]; empty if the wait does not end by itself
	until    time.Time // zero if it is unknown
	blocker
}

const clockFormat = "Mon 2 Jan 15:04 MST"

// scheduled returns what a waiting host must wait for, or nil if neither a soak nor the window delays it.
func scheduled(u *api.Update, hu *api.HostUpdate, site siteState) *delay {
	if d := soaking(u, site.now); d != nil {
		return d
	}
	const override = "roost update resume --now ignores the window" // frozen: release 0.4 matches the flag
	switch {
	case ignoresWindow(u, site):
		return nil
	case site.windowError != nil:
		return &delay{blocker: outsideWindow(site.windowError.Error() + "; " + override)}
	case site.window == nil:
		return nil
	}
	need := expected(u, hu)
	who := "host " + hu.Name
	if site.hosts[hu.Host].Personality.RunsControlPlane() {
		need = controllersNeed(u, site)
		who = "the controllers"
		if need == 0 {
			return nil
		}
	}
	switch at, ok := site.window.Next(site.now, need); {
	case !ok:
		reason := fmt.Sprintf("the update window is too short for %s, with about %d minutes; "+
			"extend updates.window, or %s", who, need/time.Minute, override)
		return &delay{blocker: outsideWindow(reason)}
	case at.After(site.now):
		return &delay{api.WaitsForWindow, at,
			outsideWindow("waiting for the update window that opens " + at.Format(clockFormat) + "; " + override)}
	}
	return nil
}

// Released returns the running update if a new site configuration lets hosts start that the current window holds back,
// or nil. A soak or an alarm may delay them further, but only the window keeps them from restarting at any hour.
func Released(tx *store.Tx, next *spec.SiteConfig) *api.ReleasedUpdate {
	u := current(tx)
	if u == nil || u.State != api.Running {
		return nil
	}
	if hosts := releasedHosts(*u, readSite(tx, u), next); len(hosts) > 0 {
		return &api.ReleasedUpdate{ID: u.ID, Release: u.Title(), Hosts: hosts}
	}
	return nil
}

func releasedHosts(u api.Update, before siteState, next *spec.SiteConfig) (names []string) {
	after := before
	after.window, after.windowError = next.UpdateSchedule()
	// Even an open window would have held back the hosts that do not start before it closes.
	removed := before.window != nil && after.window == nil && !ignoresWindow(&u, before)
	u.Soaked = true
	for i := range u.Hosts {
		hu := &u.Hosts[i]
		h := before.hosts[u.Hosts[i].Host]
		if hu.State == waiting && h != nil && !runs(h, &u) && (removed || scheduled(&u, hu, before) != nil) &&
			scheduled(&u, hu, after) == nil {
			names = append(names, hu.Name)
		}
	}
	return names
}

func ignoresWindow(u *api.Update, site siteState) bool {
	return u.Now || u.Undoes != "" || site.stopsCeph
}

// controllersNeed returns the time that the next controller needs in the window. Controllers must not stay on
// different releases until the next window: a failover would change the release of the control plane, and OpenStack
// cannot fail over to an earlier series at all. So the first needs the time of all, and the others need none. Canaries
// are a group of their own, because a soak between the groups was requested.
func controllersNeed(u *api.Update, site siteState) (need time.Duration) {
	slots := canarySlots(u)
	n := 0
	for i := range u.Hosts {
		hu := &u.Hosts[i]
		switch h := site.hosts[hu.Host]; {
		case h == nil || !h.Personality.RunsControlPlane():
		case (took(hu) > 0 || hu.State == done && hu.Failure != nil) &&
			(hu.Canary == (slots > 0) || u.ControllersFirst):
			return 0
		case hu.State == waiting && !runs(h, u) && (slots == 0 || n < slots):
			need += expected(u, hu)
			n++
		}
	}
	return need
}
