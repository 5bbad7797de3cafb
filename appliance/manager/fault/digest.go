package fault

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

// digest is what the loops and queries need to know about a range of alarms, usually those of one host. With digests,
// they pass over the hosts and not over thousands of alarms. It is never modified.
type digest struct {
	prefix string // common prefix of the IDs
	alarms []*api.Alarm

	scopes   []Scope                   // scopes that have alarms
	hosts    []string                  // IDs of the hosts that have active alarms, or noHost
	measured []*api.Alarm              // present alarms whose thresholds the site may apply
	reasons  map[string]*api.Alarm     // most severe alarm that is a host's reason, by host ID
	causes   map[causeKey][]*api.Alarm // active alarms that can cause others
	effects  map[causeKey]bool         // kinds of the active alarms, with each host on which their causes can be
	outdated bool                      // an alarm has a stored cause or impact, which a query may have to replace
}

// digests returns the digests of all alarms, ordered by ID.
func digests(tx *store.Tx) []*digest { return store.DigestAlarms(tx, digestOf) }

func digestOf(prefix string, alarms []*api.Alarm) *digest {
	d := &digest{
		prefix: prefix, alarms: alarms, reasons: map[string]*api.Alarm{}, causes: map[causeKey][]*api.Alarm{},
		effects: map[causeKey]bool{},
	}
	for _, a := range alarms {
		for _, source := range a.Sources() {
			d.scopes = appendNew(d.scopes, Scope{source, a.Root()})
		}
		// Hosts apply thresholds to their own alarms.
		own := len(a.OtherSources) > 0 || !strings.HasPrefix(a.Source, "host/")
		if own && a.State != api.Cleared && a.QuietSince.IsZero() {
			d.measured = append(d.measured, a)
		}
		d.outdated = d.outdated || isOutdated(a)
		if a.State == api.Active {
			d.addActive(a)
		}
	}
	return d
}

func (d *digest) addActive(a *api.Alarm) {
	host := hostOf(a.Entity)
	d.hosts = appendNew(d.hosts, host)
	isReason := a.QuietSince.IsZero() && a.Shelved == nil && host != noHost && a.Severity.Rank() >= api.Major.Rank()
	if worst := d.reasons[host]; isReason && (worst == nil || a.Severity.Rank() > worst.Severity.Rank()) {
		d.reasons[host] = a
	}
	kind := kindOf(a.Kind)
	if len(kind.Consequences) > 0 {
		for _, key := range []causeKey{{a.Kind, anyHost}, {a.Kind, host}} {
			d.causes[key] = append(d.causes[key], a)
		}
	}
	for _, place := range append(hostsOfCauses(a), peerOf(a.Entity)) {
		d.effects[causeKey{a.Kind, place}] = true
	}
}

// isOutdated reports whether an alarm was stored with a cause, or with another impact than its kind has.
func isOutdated(a *api.Alarm) bool {
	return a.Cause != "" || a.Service != affectsService(a, kindOf(a.Kind))
}

// appendNew appends an item to a short list that does not have it yet.
func appendNew[T comparable](list []T, item T) []T {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}
