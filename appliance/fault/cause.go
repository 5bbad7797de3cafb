package fault

import (
	"iter"
	"strings"

	"roost/appliance/api"
)

// causes tells what an alarm follows from: when a host is switched off, people are to see one alarm, not those of its
// disks and services. That depends on all alarms, so it is worked out when they are read.
type causes map[causeKey][]*api.Alarm

// causeKey is a kind, and the host that an alarm is on, or one of these.
type causeKey struct{ kind, host string }

const (
	anywhere = ""  // all alarms of a kind
	nowhere  = "/" // those that are on no host
)

// explain gives each alarm the one that it follows from.
func explain(alarms []*api.Alarm) {
	causes := causesAmong(alarms)
	for _, a := range alarms {
		a.Cause = causes.of(a)
	}
}

func causesAmong(alarms []*api.Alarm) causes {
	found := causes{}
	for _, a := range alarms {
		if a.State != api.Standing || len(kindOf(a.Kind).Consequences) == 0 {
			continue
		}
		for _, host := range []string{anywhere, hostOf(a.Entity)} {
			key := causeKey{a.Kind, host}
			found[key] = append(found[key], a)
		}
	}
	return found
}

// of returns the id of the alarm that a standing one follows from; empty if there is none. Of one that is more severe
// than its cause people must hear, too.
func (c causes) of(a *api.Alarm) string {
	if a.State != api.Standing || len(c) == 0 {
		return ""
	}
	hosts := []string{hostOf(a.Entity), nowhere}
	if hosts[0] == nowhere {
		hosts = []string{anywhere}
	}
	for _, kind := range kindOf(a.Kind).Causes {
		for _, host := range hosts {
			for _, cause := range c[causeKey{kind, host}] {
				if cause.ID != a.ID && cause.Severity.Rank() >= a.Severity.Rank() && agree(a.Entity, cause.Entity) {
					return cause.ID
				}
			}
		}
		for _, cause := range c[causeKey{kind, peerOf(a.Entity)}] {
			if cause.Severity.Rank() >= a.Severity.Rank() {
				return cause.ID
			}
		}
	}
	return ""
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
