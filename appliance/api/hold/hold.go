// Package hold determines which alarms block updates and restarts, and explains each block in one sentence.
//
// The catalogue defines the scope that each kind blocks. Three rules ensure that a site can always get a release that
// might fix it: an alarm blocks a host only while its condition is present; an alarm that blocks all hosts does so
// only if another host depends on the one to be restarted; and such an alarm never blocks the host that it is about. A
// single-host site can therefore always be updated, as long as the host can install a release at all.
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
	list  []Hold
	hosts []*api.Host
}

// Hold is a blocking alarm and its scope.
type Hold struct {
	Alarm *api.Alarm
	Scope catalogue.Hold
	Where string // the alarm's entity, with the host's name instead of its ID

	among string
}

// Of returns the holds for a site's alarms and hosts, ignoring the kinds in despite. Acknowledged and shelved alarms
// still count. An alarm that blocks all hosts counts while it is still pending, because the next host must not restart
// during the raise delay of a lost replica.
func Of(alarms []*api.Alarm, hosts []*api.Host, despite []string) *Holds {
	out := &Holds{hosts: hosts}
	for _, a := range alarms {
		kind, known := catalogue.Get(a.Kind)
		gone := a.State == api.Cleared || !a.QuietSince.IsZero()
		aboutUpdates := strings.HasPrefix(a.Entity, "update/") // updates have their own state
		if !known || gone || aboutUpdates || slices.Contains(despite, a.Kind) {
			continue
		}
		scope := kind.HoldsAt(catalogue.Severity(a.Severity))
		if scope.SiteWide() || scope != "" && a.State == api.Active {
			out.list = append(out.list, Hold{a, scope, out.where(a), kind.Among})
		}
	}
	return out
}

func (l *Holds) where(a *api.Alarm) string {
	root := a.Root()
	for _, h := range l.hosts {
		if "host/"+h.ID == root {
			return h.Name + strings.TrimPrefix(a.Entity, root)
		}
	}
	return a.Entity
}

// On returns the strongest hold on a host, or nil if the host may start.
func (l *Holds) On(h *api.Host) (strongest *Hold) {
	if l == nil {
		return nil
	}
	for i := range l.list {
		next := &l.list[i]
		if l.applies(next, h) && (strongest == nil || next.Scope.Rank() > strongest.Scope.Rank()) {
			strongest = next
		}
	}
	return strongest
}

func (l *Holds) applies(hold *Hold, h *api.Host) bool {
	own := hold.Alarm.Root() == "host/"+h.ID
	if !hold.Scope.SiteWide() {
		return own
	}
	return !own && serves(h, hold.among) && slices.ContainsFunc(l.hosts, func(other *api.Host) bool {
		return other.ID != h.ID && other.Phase == api.InService && inGroup(other, hold.among)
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
