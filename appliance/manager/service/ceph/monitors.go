package ceph

import (
	"cmp"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
)

// A site has one monitor or three. Two have no majority without either, so that state is only passed through.
//
// Hosts change the monitor map; the placement specifies how. A joining monitor adds itself. A leaving one is removed
// by the others, and runs until then. An instance is deleted once the map no longer has its name.

// monitorTimeout is how long two monitors wait for an expected third, and how long a host whose monitor broke the
// quorum waits before it joins again.
const monitorTimeout = 10 * time.Minute

// monitorStep chooses the next change of the monitors.
type monitorStep struct {
	*site.Facts
	p *api.Placement
}

// stepMonitors places the monitors of Ceph.
func stepMonitors(p *api.Placement, f *site.Facts) string {
	if !f.RunsCeph(p) || p.Rebuild != nil {
		return ""
	}
	s := monitorStep{f, p}
	names := s.monitorMap()
	if names == nil {
		return s.abandon()
	}
	if change := s.follow(names); change != "" {
		return change
	}
	if len(p.Monitors.Members()) != len(p.Monitors) || len(names) != len(p.Monitors) {
		return "" // a change is in progress
	}
	return s.resize(names)
}

// status returns the state of a host's monitor, which is empty if the host is not online.
func (s monitorStep) status(host string) api.MonitorStatus {
	if h := s.Host(host); site.Online(h) && h.Monitor != nil {
		return *h.Monitor
	}
	return api.MonitorStatus{}
}

// monitorMap returns the newest map that a monitor in the quorum reports, or nil. Controllers without an instance count
// only if no instance has a database: a restored site learns its monitors from them.
func (s monitorStep) monitorMap() []string {
	known := slices.ContainsFunc(s.Hosts, func(h *api.Host) bool {
		return s.p.Monitors.Has(h.ID) && (h.Monitor == nil || h.Monitor.Exists)
	})
	var newest api.MonitorStatus
	for _, h := range s.Hosts {
		counts := s.p.Monitors.Has(h.ID) || !known && h.Personality.RunsControlPlane()
		if m := s.status(h.ID); counts && m.InQuorum && m.Epoch > newest.Epoch {
			newest = m
		}
	}
	return newest.Map
}

func (s monitorStep) named(name string) *api.Instance {
	if i := slices.IndexFunc(s.p.Monitors, func(in api.Instance) bool { return in.Name == name }); i >= 0 {
		return &s.p.Monitors[i]
	}
	return nil
}

// abandon returns to one monitor if the second of two has been missing for a minute. The first then removes it from
// its map offline. That loses nothing: the second can commit nothing without the first, which is the leader.
func (s monitorStep) abandon() string {
	for _, first := range s.p.Monitors.Members() {
		m := s.status(first.Host)
		if !m.Stalled || len(m.Map) != 2 || m.Map[0] != first.Name {
			continue
		}
		second := api.Instance{Name: m.Map[1]}
		if in := s.named(second.Name); in != nil {
			second = *in
		}
		if second.State == api.Leaving {
			return ""
		}
		if site.Online(s.Host(second.Host)) {
			s.p.MonitorsAfter = s.Now.Add(monitorTimeout) // it would probably break the quorum again
		}
		second.State = api.Leaving
		second.Since = s.Now
		s.p.Monitors = api.Instances{first, second}
		return "the Ceph monitor on host " + second.Name + " leaves, because it does not respond"
	}
	return ""
}

// follow updates the instances from the names in the monitor map.
func (s monitorStep) follow(names []string) string {
	for i := range s.p.Monitors {
		in := &s.p.Monitors[i]
		inMap := slices.Contains(names, in.Name)
		switch {
		case in.State == api.Joining && inMap && s.status(in.Host).InQuorum:
			in.State = api.Joined
			in.Since = s.Now
			return "the Ceph monitor on host " + in.Name + " is a member"
		case in.State == api.Joining && inMap && !site.Online(s.Host(in.Host)) && len(names) == 3:
			// It joined before its host failed.
			in.State = api.Joined
			in.Since = s.Now
			return "the Ceph monitor on host " + in.Name + " is a member"
		case in.State == api.Joining && (!site.Online(s.Host(in.Host)) || s.p.Departure(in.Host) != nil):
			in.State = api.Leaving
			in.Since = s.Now
			return "the Ceph monitor on host " + in.Name + " stops joining"
		case in.State != api.Joining && !inMap:
			change := "host " + in.Name + " has no Ceph monitor any more"
			s.p.Monitors = slices.Delete(s.p.Monitors, i, i+1)
			return change
		}
	}
	for _, name := range names {
		if s.named(name) != nil {
			continue
		}
		if in := s.owner(name); in != nil {
			s.p.Monitors = append(s.p.Monitors, *in)
			s.p.Clustered = true
			return "host " + name + " has a Ceph monitor"
		}
		if s.mayRemove(name, names) && !s.unreported(name) {
			s.p.Monitors = append(s.p.Monitors, api.Instance{Name: name, State: api.Leaving, Since: s.Now})
			return "the Ceph monitor " + name + " leaves, because no host of the site has it"
		}
	}
	return ""
}

// owner returns the instance for a monitor that is in the map but not in the placement, or nil if it may not stay.
func (s monitorStep) owner(name string) *api.Instance {
	for _, c := range s.eligible() {
		if c.Name == name && c.Monitor.Exists {
			c.Instance.State = api.Joined
			return new(s.Monitor(s.p, c.Instance))
		}
	}
	return nil
}

// unreported reports whether a controller or witness of that name may own a monitor although it is no candidate now,
// as after a restore of the site.
func (s monitorStep) unreported(name string) bool {
	return slices.ContainsFunc(s.Hosts, func(h *api.Host) bool {
		return h.Name == name && h.Monitor != nil && h.Monitor.Exists && h.Monitor.Eligible &&
			s.p.Departure(h.ID) == nil && site.Online(h) && !s.isCandidate(h.ID)
	})
}

func (s monitorStep) isCandidate(host string) bool {
	return slices.ContainsFunc(s.Candidates(s.p), func(c site.Candidate) bool { return c.ID == host })
}

// mayRemove reports whether the other monitors of a map have a quorum by themselves.
func (s monitorStep) mayRemove(name string, names []string) bool {
	left := 0
	for _, other := range names {
		if in := s.named(other); other != name && in != nil && in.State != api.Leaving && s.status(in.Host).InQuorum {
			left++
		}
	}
	return left > (len(names)-1)/2
}

// eligible returns the candidates that may have a monitor, voters first. A monitor has all keys of Ceph, so a witness
// needs a setting.
func (s monitorStep) eligible() []site.Candidate {
	list := slices.DeleteFunc(s.Candidates(s.p), func(c site.Candidate) bool {
		return c.Monitor == nil || c.Config.Ceph == nil || !c.Personality.RunsControlPlane() && !c.Config.Ceph.Monitor
	})
	rank := func(c site.Candidate) int { return slices.Index([]bool{true, false}, c.Vote.State == api.Voter) }
	slices.SortStableFunc(list, func(a, b site.Candidate) int { return cmp.Compare(rank(a), rank(b)) })
	return list
}

// resize starts the next change, while all monitors are members.
func (s monitorStep) resize(names []string) string {
	var voters []string
	var ready, readyVoters []site.Candidate
	for _, c := range s.eligible() {
		// A host first sets aside the database of its former monitor.
		isReady := !s.p.Monitors.Has(c.ID) && !c.Monitor.Exists && c.Placement == s.p.Revision
		if isReady {
			ready = append(ready, c)
		}
		if c.Vote.State == api.Voter && (isReady || s.p.Monitors.Has(c.ID)) {
			voters = append(voters, c.ID)
		}
		if c.Vote.State == api.Voter && isReady {
			readyVoters = append(readyVoters, c)
		}
	}
	n := len(s.p.Monitors)
	for i := n - 1; i >= 0; i-- {
		in := &s.p.Monitors[i]
		displaced := n >= 3 && len(voters) >= 3 && !slices.Contains(voters, in.Host)
		switch {
		case !displaced && !s.mustLeave(in):
		case n == 1 && len(ready) > 0:
			return s.add(ready[0])
		case s.mayRemove(in.Name, names):
			return s.remove(in)
		}
	}
	if n < 3 && n+len(readyVoters) >= 3 {
		return s.add(readyVoters[0])
	}
	if n == 2 && !s.expectsThird() {
		if in := s.spare(); s.mayRemove(in.Name, names) {
			return s.remove(in)
		}
	}
	return ""
}

// mustLeave reports whether a host can no longer have a monitor. A draining host keeps its own as long as it has data,
// because the quorum is weaker without it.
func (s monitorStep) mustLeave(in *api.Instance) bool {
	h := s.Host(in.Host)
	switch {
	case h == nil || h.Monitor == nil:
		return s.p.Departure(in.Host) != nil
	case s.p.Departure(in.Host) == nil:
		moved := site.Online(h) && !h.Monitor.InQuorum && len(h.Addresses) > 0 &&
			!slices.Contains(h.Addresses, in.Address)
		if own := s.p.Storage.On(in.Host); own != nil {
			moved = own.Address != in.Address && len(s.p.Monitors) >= 3
		}
		return !h.Monitor.Eligible || moved // the map has its former address, so it must join again
	}
	return !h.Monitor.HasOSDs || slices.ContainsFunc(s.Hosts, func(other *api.Host) bool {
		return other.Data != nil && slices.Contains(other.Data.Drained, h.ID)
	})
}

// expectsThird reports whether two monitors should wait, because a further host is about to become ready.
func (s monitorStep) expectsThird() bool {
	recent := func(t time.Time) bool { return s.Now.Sub(t) < monitorTimeout }
	instances := slices.Concat(s.p.Monitors, s.p.Storage)
	changed := slices.ContainsFunc(instances, func(in api.Instance) bool { return recent(in.Since) }) ||
		slices.ContainsFunc(s.p.Departures, func(d api.Departure) bool { return recent(d.Since) })
	return changed && slices.ContainsFunc(s.Hosts, func(h *api.Host) bool {
		return site.Online(h) && h.Monitor != nil && h.Monitor.Eligible && !s.p.Monitors.Has(h.ID) &&
			s.p.Departure(h.ID) == nil
	})
}

// spare returns which of two monitors leaves. The other is preferably on the only voter, on which the site depends
// anyway, or else the older one.
func (s monitorStep) spare() *api.Instance {
	keeps := func(host string) bool {
		return s.p.Departure(host) == nil &&
			slices.ContainsFunc(s.Votes, func(v *api.Member) bool { return v.Host == host && v.State == api.Voter })
	}
	if !keeps(s.p.Monitors[0].Host) && keeps(s.p.Monitors[1].Host) {
		return &s.p.Monitors[0]
	}
	return &s.p.Monitors[1]
}

// add orders a host to join. All monitors must be in the quorum and have the current placement: one with an older
// placement might remove the newcomer for an earlier reason.
func (s monitorStep) add(c site.Candidate) string {
	for _, in := range s.p.Monitors {
		if !s.status(in.Host).InQuorum || s.Host(in.Host).Placement != s.p.Revision {
			return ""
		}
	}
	if s.Now.Before(s.p.MonitorsAfter) {
		return ""
	}
	s.p.Monitors = append(s.p.Monitors, s.Monitor(s.p, c.Instance))
	s.p.Clustered = true
	s.p.MonitorsAfter = time.Time{}
	return "host " + c.Name + " starts a Ceph monitor"
}

func (s monitorStep) remove(in *api.Instance) string {
	in.State = api.Leaving
	in.Since = s.Now
	return "the Ceph monitor on host " + in.Name + " leaves"
}
