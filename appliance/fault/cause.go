package fault

import (
	"iter"
	"slices"
	"strings"

	"roost/appliance/api"
)

// causes finds the root cause of an alarm: a host that is switched off shows as one alarm, not as those of its disks
// and services. That depends on all alarms, so it is computed when they are read.
type causes struct {
	alarms map[causeKey][]*api.Alarm
	hosts  map[string]*api.Host // by id
}

// causeKey is a kind, and the host that an alarm is on, or one of these.
type causeKey struct{ kind, host string }

const (
	anywhere = ""  // all alarms of a kind
	nowhere  = "/" // those that are on no host
)

// Explain sets the cause of each active alarm. A host that is not among hosts can cause any alarm of the site.
func Explain(alarms []*api.Alarm, hosts ...*api.Host) {
	causes := causesAmong(alarms, hosts)
	for _, a := range alarms {
		a.Cause = causes.of(a)
	}
}

func causesAmong(alarms []*api.Alarm, hosts []*api.Host) causes {
	found := causes{map[causeKey][]*api.Alarm{}, map[string]*api.Host{}}
	for _, a := range alarms {
		if a.State != api.Standing || len(kindOf(a.Kind).Consequences) == 0 {
			continue
		}
		for _, host := range []string{anywhere, hostOf(a.Entity)} {
			key := causeKey{a.Kind, host}
			found.alarms[key] = append(found.alarms[key], a)
		}
	}
	for _, h := range hosts {
		if len(found.alarms) > 0 {
			found.hosts[h.ID] = h
		}
	}
	return found
}

// of returns the id of the alarm that an active one follows from; empty if there is none.
func (c causes) of(a *api.Alarm) string {
	if a.State != api.Standing || len(c.alarms) == 0 {
		return ""
	}
	hosts := []string{hostOf(a.Entity), nowhere}
	if hosts[0] == nowhere {
		hosts = []string{anywhere}
	}
	for _, kind := range kindOf(a.Kind).Causes {
		for _, host := range hosts {
			for _, cause := range c.alarms[causeKey{kind, host}] {
				if maySuppress(cause, a) && agree(a.Entity, cause.Entity) &&
					(host != anywhere || dependsOn(a, c.hosts[hostOf(cause.Entity)])) {
					return cause.ID
				}
			}
		}
		for _, cause := range c.alarms[causeKey{kind, peerOf(a.Entity)}] {
			if maySuppress(cause, a) {
				return cause.ID
			}
		}
	}
	return ""
}

// maySuppress reports whether an operator who sees only cause misses nothing of a. That is not so if a is more severe,
// or began after cause had recovered or was shelved.
func maySuppress(cause, a *api.Alarm) bool {
	recovered := !cause.Quiet.IsZero() && a.Raised.After(cause.Quiet)
	shelved := cause.Shelved != nil && a.Raised.After(cause.Shelved.Time)
	return cause.Severity.Rank() >= a.Severity.Rank() && !recovered && !shelved
}

// dependsOn reports whether a fault of a host can cause an alarm that is about no host. h is nil if it is unknown.
func dependsOn(a *api.Alarm, h *api.Host) bool {
	if h == nil {
		return true
	}
	switch kind := kindOf(a.Kind); kind.Entity {
	case "update", "site/service":
		return true
	case "site", "receiver":
		return h.Personality.RunsControlPlane() || h.Personality == "witness"
	default:
		family, _, _ := strings.Cut(kind.Entity, "/")
		return (!kind.Central || h.HoldsComponents()) &&
			slices.ContainsFunc(h.Components, func(c api.Component) bool { return c.Family() == family })
	}
}

// peerOf returns the other host that an alarm is about, which may have the cause.
func peerOf(entity string) string {
	if _, other, is := strings.Cut(entity, "/peer/"); is {
		return other
	}
	return "/peer/" // no host
}

func hostOf(entity string) string {
	rest, of := strings.CutPrefix(entity, "host/")
	if !of {
		return nowhere
	}
	host, _, _ := strings.Cut(rest, "/")
	return host
}

// agree reports whether two entities are the same host, disk and so on, as far as both name one.
func agree(a, b string) bool {
	for kind, id := range named(a) {
		for other, theirs := range named(b) {
			if kind == other && id != theirs {
				return false
			}
		}
	}
	return true
}

// named goes through what an entity names: host a and disk x of host/a/disk/x, pod b/y of kubernetes/pod/b/y.
func named(entity string) iter.Seq2[string, string] {
	return func(yield func(kind, id string) bool) {
		root, rest, _ := strings.Cut(entity, "/")
		switch root {
		case "site", "kubernetes", "ceph", "openstack": // there is one of each
		default:
			id, part, _ := strings.Cut(rest, "/")
			if !yield(root, id) {
				return
			}
			rest = part
		}
		if kind, id, part := strings.Cut(rest, "/"); part {
			yield(kind, id)
		}
	}
}
