// Package hold determines which alarms block updates and restarts, and explains each block in one sentence.
//
// The catalogue defines the scope that each kind blocks. Three rules ensure that a site can always get a release that
// might fix it: an alarm blocks a host only while its condition is present; an alarm that blocks all hosts does so
// only if another host depends on the one to be restarted; and such an alarm never blocks the host that it is about. A
// single-host site can therefore always be updated, as long as it has stable power and can install a release at all.
//
// The host and software managers use this package, as do the commands that preview an update.
package hold

import (
	"cmp"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
)

// Holds is the set of blocking alarms of a site at one moment. A nil *Holds blocks nothing.
type Holds struct {
	siteWide []Hold
	own      map[string]*Hold // the strongest of the other holds, by root entity
	hosts    []*api.Host
}

// Hold is a blocking alarm and its scope.
type Hold struct {
	Alarm *api.Alarm
	Scope catalogue.Hold
	Where string // the alarm's entity, with the host's name instead of its ID

	among    string
	onlyHost bool // it also applies to a host on which no other depends
}

// Of returns the holds for a site's alarms and hosts, ignoring the kinds in despite. Acknowledged and shelved alarms
// still count. An alarm that blocks all hosts counts while it is still pending, because the next host must not restart
// during the raise delay of a lost replica.
func Of(alarms []*api.Alarm, hosts []*api.Host, despite []string) *Holds {
	out := &Holds{own: map[string]*Hold{}, hosts: hosts}
	names := make(map[string]string, len(hosts))
	for _, h := range hosts {
		names["host/"+h.ID] = h.Name
	}
	for _, a := range alarms {
		kind, known := catalogue.Get(a.Kind)
		gone := a.State == api.Cleared || !a.QuietSince.IsZero()
		aboutUpdates := strings.HasPrefix(a.Entity, "update/") // updates have their own state
		if !known || gone || aboutUpdates || slices.Contains(despite, a.Kind) {
			continue
		}
		scope := kind.HoldsAt(catalogue.Severity(a.Severity))
		root := a.Root()
		where := func() string {
			if name, isHost := names[root]; isHost {
				return name + strings.TrimPrefix(a.Entity, root)
			}
			return a.Entity
		}
		switch {
		case scope.SiteWide():
			out.siteWide = append(out.siteWide, Hold{a, scope, where(), kind.Among, kind.HoldsOnlyHost})
		case scope != "" && a.State == api.Active && out.own[root].isWeakerThan(scope):
			out.own[root] = &Hold{a, scope, where(), kind.Among, false}
		}
	}
	return out
}

// On returns the strongest hold on a host, or nil if the host may start.
func (l *Holds) On(h *api.Host) (strongest *Hold) {
	if l == nil {
		return nil
	}
	root := "host/" + h.ID
	strongest = l.own[root]
	needed := map[string]bool{} // results of isNeeded, by group
	for i := range l.siteWide {
		next := &l.siteWide[i]
		if !strongest.isWeakerThan(next.Scope) || next.Alarm.Root() == root {
			continue
		}
		if _, known := needed[next.among]; !known {
			needed[next.among] = l.isNeeded(h, next.among)
		}
		if needed[next.among] || next.onlyHost {
			strongest = next
		}
	}
	return strongest
}

// isWeakerThan reports whether a scope takes precedence over the hold, which may be nil.
func (h *Hold) isWeakerThan(scope catalogue.Hold) bool {
	return h == nil || scope.Rank() > h.Scope.Rank()
}

// isNeeded reports whether another host of a group depends on this one.
func (l *Holds) isNeeded(h *api.Host, among string) bool {
	return serves(h, among) && slices.ContainsFunc(l.hosts, func(other *api.Host) bool {
		return other.ID != h.ID && other.Phase == api.InService && inGroup(other, among)
	})
}

// inGroup reports whether a host is in the group that a site-wide hold applies to.
func inGroup(h *api.Host, among string) bool {
	switch among {
	case "":
		return true
	case catalogue.Controllers:
		return h.Personality.RunsControlPlane()
	}
	return h.Component(among) != nil
}

// serves reports whether other hosts lose a service while this one restarts. A failed component provides none, and the
// release may fix it.
func serves(h *api.Host, among string) bool {
	c := h.Component(among)
	return inGroup(h, among) && (c == nil || c.State != api.Failed || c.Serving)
}

// Stops reports whether the hold blocks the host entirely. Otherwise the host is updated last and alone.
func (h *Hold) Stops() bool { return h != nil && h.Scope != catalogue.HoldLast }

// HoldsAll reports whether the host may have the last replica of something that others need.
func (h *Hold) HoldsAll() bool { return h != nil && h.Scope == catalogue.HoldAll }

// String returns the alarm's kind, entity, text and suggested command.
func (h *Hold) String() string {
	host, _, _ := strings.Cut(h.Where, "/")
	text := strings.TrimPrefix(h.Alarm.Text, host+": ")
	return h.Alarm.Kind + " on " + h.Where + ": " + text + "; see " + cmp.Or(h.Alarm.Next,
		"roost alarm explain "+h.Alarm.Kind)
}
