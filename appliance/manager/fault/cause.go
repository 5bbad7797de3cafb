package fault

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"unicode"

	"roost/appliance/api"
)

// causes finds the root cause of an alarm, so that a powered-off host appears as one alarm and not as one for each of
// its disks and services. The result depends on all alarms, so it is computed on read.
type causes struct {
	alarms map[causeKey][][]*api.Alarm // possible causes, in one list for each range
	hosts  map[string]*api.Host        // hosts by ID

	placement *api.Placement
}

// causeKey indexes alarms by kind and host. The host is a host ID, anyHost or noHost.
type causeKey struct{ kind, host string }

const (
	anyHost = ""  // all alarms of a kind
	noHost  = "/" // alarms that are not on a host
)

// Explain sets the cause of each active alarm. A host that is missing from hosts is assumed to be a possible cause of
// any site-wide alarm.
func Explain(alarms []*api.Alarm, placement *api.Placement, hosts ...*api.Host) {
	causes := causesAmong(alarms, placement, hosts)
	for _, a := range alarms {
		a.Cause = causes.of(a)
	}
}

func causesAmong(alarms []*api.Alarm, placement *api.Placement, hosts []*api.Host) causes {
	return causesIn([]*digest{digestOf("", alarms)}, placement, hosts)
}

func causesIn(ranges []*digest, placement *api.Placement, hosts []*api.Host) causes {
	found := causes{map[causeKey][][]*api.Alarm{}, map[string]*api.Host{}, cmp.Or(placement, &api.Placement{})}
	for _, d := range ranges {
		for key, alarms := range d.causes {
			found.alarms[key] = append(found.alarms[key], alarms)
		}
	}
	for _, h := range hosts {
		if len(found.alarms) > 0 {
			found.hosts[h.ID] = h
		}
	}
	return found
}

// mayExplain reports whether any alarm of a range can have a cause.
func (c causes) mayExplain(d *digest) bool {
	for effect := range d.effects {
		for _, kind := range kindOf(effect.kind).Causes {
			if len(c.alarms[causeKey{kind, effect.host}]) > 0 {
				return true
			}
		}
	}
	return false
}

// with yields the possible causes that have a kind and a host, ordered by ID.
func (c causes) with(kind, host string) iter.Seq[*api.Alarm] {
	return func(yield func(*api.Alarm) bool) {
		for _, list := range c.alarms[causeKey{kind, host}] {
			for _, a := range list {
				if !yield(a) {
					return
				}
			}
		}
	}
}

// hostsOfCauses returns the hosts on which the cause of an alarm can be, apart from a peer.
func hostsOfCauses(a *api.Alarm) []string {
	if host := hostOf(a.Entity); host != noHost {
		return []string{host, noHost}
	}
	return []string{anyHost}
}

// of returns the ID of the alarm that causes an active alarm, or "" if there is none.
func (c causes) of(a *api.Alarm) string {
	if a.State != api.Active || len(c.alarms) == 0 {
		return ""
	}
	hosts := hostsOfCauses(a)
	for _, kind := range kindOf(a.Kind).Causes {
		for _, host := range hosts {
			for cause := range c.with(kind, host) {
				if maySuppress(cause, a) && compatible(a.Entity, cause.Entity) &&
					(host != anyHost || c.dependsOn(a, cause)) {
					return cause.ID
				}
			}
		}
		for cause := range c.with(kind, peerOf(a.Entity)) {
			if maySuppress(cause, a) {
				return cause.ID
			}
		}
	}
	return ""
}

// maySuppress reports whether cause may hide a. It may not if a is more severe, or was raised after cause had
// recovered or been shelved.
func maySuppress(cause, a *api.Alarm) bool {
	recovered := !cause.QuietSince.IsZero() && a.Raised.After(cause.QuietSince)
	shelved := cause.Shelved != nil && a.Raised.After(cause.Shelved.Time)
	return cause.Severity.Rank() >= a.Severity.Rank() && !recovered && !shelved
}

// dependsOn reports whether a fault on the host of cause, if it has one, can cause a site-wide alarm.
func (c causes) dependsOn(a, cause *api.Alarm) bool {
	h := c.hosts[hostOf(cause.Entity)]
	if h == nil {
		return true
	}
	switch kind := kindOf(a.Kind); kind.Entity {
	case "update":
		return mentions(a.Text, h.Name) // the reason of an update names the hosts that hold it
	case "site/service":
		return true
	case "site", "receiver":
		return h.Personality.RunsControlPlane() || h.Personality == "witness"
	default:
		family, _, _ := strings.Cut(kind.Entity, "/")
		if !kind.Central || !h.Runs(family) {
			return h.Runs(family)
		}
		// The loss of one of several control planes explains no outage, unless it has stopped a service.
		spare := kindOf(cause.Kind).Covers && cause.Severity != api.Critical &&
			len(c.placement.ControlPlanes(family)) > 1
		return c.hasRole(h, family) && (kind.Service == "" || !spare)
	}
}

// mentions reports whether a text contains a host name as a word.
func mentions(text, name string) bool {
	separates := func(r rune) bool { return r != '-' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	return slices.Contains(strings.FieldsFunc(text, separates), name)
}

// hasRole reports whether a host runs a part of a family's control plane.
func (c causes) hasRole(h *api.Host, family string) bool {
	return slices.ContainsFunc(api.Descriptors(), func(d api.Descriptor) bool {
		return d.Family == family && slices.ContainsFunc(d.Roles, func(role api.Role) bool {
			return role.Instances(c.placement).Has(h.ID)
		})
	})
}

// peerOf returns the peer host that an entity refers to. The cause may be an alarm on that host.
func peerOf(entity string) string {
	if _, other, is := strings.Cut(entity, "/peer/"); is {
		return other
	}
	return "/peer/" // matches no host
}

func hostOf(entity string) string {
	rest, of := strings.CutPrefix(entity, "host/")
	if !of {
		return noHost
	}
	host, _, _ := strings.Cut(rest, "/")
	return host
}

// compatible reports whether two entities refer to the same host, disk and so on, wherever both name one.
func compatible(a, b string) bool {
	for kind, id := range entityParts(a) {
		for other, theirs := range entityParts(b) {
			if kind == other && id != theirs {
				return false
			}
		}
	}
	return true
}

// entityParts yields the type and ID of each part of an entity: (host, a) and (disk, x) for host/a/disk/x, or (pod,
// b/y) for kubernetes/pod/b/y.
func entityParts(entity string) iter.Seq2[string, string] {
	return func(yield func(kind, id string) bool) {
		root, rest, _ := strings.Cut(entity, "/")
		switch root {
		case "site", api.Kubernetes, api.Ceph, api.OpenStack: // singletons have no ID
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
