// Package hold says what alarms keep from updates and restarts, and why, in one sentence.
//
// The catalogue has for each kind how much it holds back. Three rules keep a site from being stuck with a release that
// could mend it: an alarm holds a host back only while its condition is there; one that holds all hosts does so only
// where another host depends on what this one has; and it never keeps the host that it is about from the release. So a
// site with one host can be updated whatever is wrong, as long as that host can install a release at all.
//
// The managers of hosts and of updates both ask here, and so do commands that tell beforehand what an update will meet.
package hold

import (
	"cmp"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/fault/catalogue"
)

// Holds is what the alarms of a site hold back at one moment. A nil one holds nothing back.
type Holds struct {
	list  []Hold
	hosts []*api.Host
}

// Hold is one alarm, and what it holds back.
type Hold struct {
	Alarm *api.Alarm
	Scope catalogue.Hold
	Where string // what the alarm is about, by the name of its host

	among string
}

// Of returns the holds of a site with these alarms and hosts, but for alarms of the kinds in despite. An alarm counts
// although somebody acknowledged or shelved it. One that holds all hosts counts from its first moment: the next host
// must not restart in the minutes before a lost copy is an alarm.
func Of(alarms []*api.Alarm, hosts []*api.Host, despite []string) *Holds {
	out := &Holds{hosts: hosts}
	for _, a := range alarms {
		kind, known := catalogue.Get(a.Kind)
		gone := a.State == api.Ended || !a.Quiet.IsZero()
		aboutUpdates := strings.HasPrefix(a.Entity, "update/") // those have a state of their own
		if !known || gone || aboutUpdates || slices.Contains(despite, a.Kind) {
			continue
		}
		scope := kind.HoldsAt(catalogue.Severity(a.Severity))
		if scope == catalogue.HoldAll || scope != "" && a.State == api.Standing {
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

// On returns the strongest hold on a host; nil: it may begin.
func (l *Holds) On(h *api.Host) (strongest *Hold) {
	if l == nil {
		return nil
	}
	for i := range l.list {
		next := &l.list[i]
		if l.applies(next, h) && (strongest == nil || next.rank() > strongest.rank()) {
			strongest = next
		}
	}
	return strongest
}

func (l *Holds) applies(hold *Hold, h *api.Host) bool {
	own := hold.Alarm.Root() == "host/"+h.ID
	if hold.Scope != catalogue.HoldAll {
		return own
	}
	return !own && serves(h, hold.among) && slices.ContainsFunc(l.hosts, func(other *api.Host) bool {
		return other.ID != h.ID && other.Phase == api.InService && shares(other, hold.among)
	})
}

// shares reports whether a host is one of those among which an alarm holds all back.
func shares(h *api.Host, among string) bool {
	switch among {
	case "":
		return true
	case catalogue.Controllers:
		return h.Personality.RunsControlPlane()
	}
	return h.Component(among) != nil
}

// serves reports whether others lose something while a host restarts. A component that has failed has nothing to lose,
// and the release may be what mends it.
func serves(h *api.Host, among string) bool {
	c := h.Component(among)
	return shares(h, among) && (c == nil || c.State != api.Failed || c.Serves)
}

func (h *Hold) rank() int {
	return slices.Index([]catalogue.Hold{catalogue.HoldLast, catalogue.HoldHost, catalogue.HoldAll}, h.Scope)
}

// Stops reports whether a host does not begin at all. Otherwise it begins last, and alone.
func (h *Hold) Stops() bool { return h != nil && h.Scope != catalogue.HoldLast }

// HoldsAll reports whether the host may have the last copy of something that others need.
func (h *Hold) HoldsAll() bool { return h != nil && h.Scope == catalogue.HoldAll }

// String names the alarm, what it is about, what is wrong, and the command that helps.
func (h *Hold) String() string {
	host, _, _ := strings.Cut(h.Where, "/")
	text := strings.TrimPrefix(h.Alarm.Text, host+": ")
	return h.Alarm.Kind + " on " + h.Where + ": " + text + "; see " + cmp.Or(h.Alarm.Next,
		"roost alarm explain "+h.Alarm.Kind)
}
