package store

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// parts stores some fields of an object in separate records under the same ID: those that change often, and those that
// are large and rarely change. Readers get the complete object. A host has two parts: its last-seen time, which is
// written every half minute, and the journal lines of releases that failed on it, up to 300 kB. With both in one
// record, an idle site of 200 hosts wrote 469 MB an hour.
//
// An old store can have all fields in the main record. A main record that is newer than the parts takes precedence.
type parts[T any] struct {
	kinds []string // kinds of the parts, which are deleted with the object
	// split writes the parts and removes their fields from the record.
	split func(tx *Tx, id string, record *T)
	// join adds the parts that are only written together with the record.
	join func(tx *Tx, object *T)
	// adds the other parts; copies shared objects before changing them
	refresh func(tx *Tx, objects []*T, shared bool) []*T
}

func hostParts() *parts[api.Host] {
	return &parts[api.Host]{
		kinds: []string{sightings().kind, evidences().kind},
		split: splitEvidence, join: joinEvidence, refresh: joinSightings,
	}
}

// sighting holds a host's last-seen time, and reported values that do not justify rewriting its record.
type sighting struct {
	Host     string      `json:"host"`
	LastSeen time.Time   `json:"lastSeen"`
	Vitals   *api.Vitals `json:"vitals,omitempty"`

	revision int64
}

func sightings() Table[sighting] {
	return Table[sighting]{kind: "sighting",
		identify: func(s *sighting) string { return s.Host }, stamp: func(s *sighting, r int64) { s.revision = r }}
}

// SetLastSeen records when a host was last seen, without rewriting its record. Watchers receive a change of the host.
func SetLastSeen(tx *Tx, host string, at time.Time, vitals *api.Vitals) {
	sightings().Put(tx, &sighting{Host: host, LastSeen: at, Vitals: vitals})
}

func joinSightings(tx *Tx, hosts []*api.Host, shared bool) []*api.Host {
	add := func(i int, s *sighting) {
		h := hosts[i]
		if s == nil || s.revision <= h.Revision || h.Revision == 0 {
			// the record was written later, or in this transaction
			return
		}
		if shared {
			copied := *h
			h = &copied
		}
		h.LastSeen = s.LastSeen
		if s.Vitals != nil {
			h.Vitals = s.Vitals
		}
		hosts[i] = h
	}
	if len(hosts) == 1 {
		add(0, sightings().Get(tx, hosts[0].ID))
		return hosts
	}
	for _, s := range sightings().Scan(tx) {
		i, found := slices.BinarySearchFunc(
			hosts,
			s.Host,
			func(h *api.Host, id string) int { return strings.Compare(h.ID, id) },
		)
		if found {
			add(i, s)
		}
	}
	return hosts
}

// evidences holds the journals of failed boots, by host ID. Each entry is a failure reduced to its log and the fields
// that identify it.
func evidences() Table[[]api.Failure] { return TableOf[[]api.Failure]("evidence") }

func sameBoot(a, b *api.Failure) bool { return a.Release == b.Release && a.Time.Equal(b.Time) }

func splitEvidence(tx *Tx, id string, record *api.Host) {
	var all []api.Failure
	failures := slices.Clone(record.Software.Failures)
	for i := range failures {
		f := &failures[i]
		if len(f.Log) > 0 {
			all = append(all, api.Failure{Release: f.Release, Time: f.Time, Log: f.Log})
			f.Log = nil
		}
	}
	record.Software.Failures = failures
	var known []api.Failure
	if have := evidences().Get(tx, id); have != nil {
		known = *have
	}
	same := slices.EqualFunc(
		all,
		known,
		func(a, b api.Failure) bool { return sameBoot(&a, &b) && slices.Equal(a.Log, b.Log) },
	)
	switch {
	case same:
	case len(all) == 0:
		evidences().Delete(tx, id)
	default:
		evidences().PutAs(tx, id, &all)
	}
}

func joinEvidence(tx *Tx, h *api.Host) {
	if !slices.ContainsFunc(h.Software.Failures, func(f api.Failure) bool { return f.Log == nil }) {
		return
	}
	all := evidences().Get(tx, h.ID)
	if all == nil {
		return
	}
	for i := range h.Software.Failures {
		f := &h.Software.Failures[i]
		if k := slices.IndexFunc(*all, func(e api.Failure) bool { return sameBoot(&e, f) }); k >= 0 && f.Log == nil {
			f.Log = (*all)[k].Log
		}
	}
}
