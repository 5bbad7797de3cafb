package fault

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// History is the event log and the audit record in one list, the newest line first.
type History struct {
	Since  time.Time // zero: as far back as there are lines
	Entity string    // only lines about it and what is below it, and what it did: host/worker-0; empty: all
	Filter api.Filter
}

// What one page looks through at most, so that a filter that finds nothing takes no long time.
const (
	historyRead  = 500
	historyReads = 10
)

// Page returns at most limit lines whose ids sort before before, and the id to continue from, if there may be more. It
// can be shorter than limit though there are more.
func (h History) Page(tx *store.Tx, before string, limit int) (items []*api.Entry, next string) {
	since := ""
	if !h.Since.IsZero() {
		since = tx.Moment(h.Since)
	}
	names := namesOf(tx)
	entity, size := names.path(h.Entity), historyRead
	if entity == "" && h.Filter.Empty() && limit > 0 {
		size = min(size, limit+16) // some lines are left out
	}
	for range historyReads {
		lines := newest(tx, before, since, size)
		for _, e := range lines {
			before = e.ID
			names.fill(e)
			if e.Result == "" && (isAlsoEvent(e.Change) || e.Change == putManifest) {
				continue
			}
			if entity != "" && !isWithin(e.Entity, entity) && !isWithin(e.By, entity) {
				continue
			}
			if !h.Filter.MatchesEntry(e) || h.predates(e, tx) {
				continue
			}
			if items = append(items, e); len(items) == limit {
				return items, before
			}
		}
		if len(lines) < size {
			return items, ""
		}
	}
	return items, before
}

// predates reports whether a line is older than Since although its id is not. Ids only grow, so after a clock that was
// ahead they are of the future. A Since of the future is taken from such an id, by a client that follows the log.
func (h History) predates(e *api.Entry, tx *store.Tx) bool {
	return e.Time.Before(h.Since) && !h.Since.After(tx.Now()) && e.ID > tx.Moment(tx.Now().Add(skew))
}

// isAlsoEvent reports whether the event log tells of an act in the audit record, too.
func isAlsoEvent(action string) bool {
	return slices.Contains([]string{"acknowledge alarm", "shelve alarm", "unshelve alarm", "log event"}, action)
}

// newest returns the newest lines before an id, at most size.
func newest(tx *store.Tx, before, since string, size int) []*api.Entry {
	lines := Events().Before(tx, before, since, size)
	for _, r := range store.Records().Before(tx, before, since, size) {
		lines = append(lines, lineOf(r))
	}
	slices.SortFunc(lines, func(a, b *api.Entry) int { return strings.Compare(b.ID, a.ID) })
	return lines[:min(len(lines), size)]
}

// A push puts seven manifests into the registry. The event log shows the one with the version; roost audit has all.
const putManifest = "put manifest"

// lineOf returns a line of the audit record as one of the event log.
func lineOf(r *api.Record) *api.Entry {
	e := &api.Entry{Schema: 1, ID: r.ID, Time: r.Time, Change: r.Action, By: r.Actor}
	e.Entity, e.Text = r.Subject, r.Detail
	if path, refused := strings.CutPrefix(r.Subject, "hosts/"); refused { // the path of a request
		host, _, _ := strings.Cut(path, "/")
		e.Entity = "host/" + host
	}
	name, tag, tagged := strings.Cut(strings.TrimPrefix(r.Subject, "registry/"), "/manifests/")
	if r.Action == putManifest && tagged && !strings.HasPrefix(tag, "sha256") {
		e.Change, e.Entity, e.Text = "push release", "release/"+name, name+" "+tag
	}
	if r.Result != "ok" {
		e.Result = r.Result
	}
	return e
}

// rootNames are what people call hosts and operators, by their paths.
type rootNames map[string]string

func namesOf(tx *store.Tx) rootNames {
	names := rootNames{}
	for id, name := range tx.FormerNames() {
		names["host/"+id] = name + " (forgotten)"
	}
	for _, h := range store.Hosts().Scan(tx) {
		names["host/"+h.ID] = h.Name
	}
	for _, o := range store.Operators().Scan(tx) {
		names["operator/"+o.Fingerprint.Hex()] = o.Name
	}
	return names
}

// of returns an entity as people call it.
func (n rootNames) of(entity string) string {
	root := (&api.Condition{Entity: entity}).Root()
	return cmp.Or(n[root], root) + strings.TrimPrefix(entity, root)
}

// path returns the entity that a path with the name of a host means.
func (n rootNames) path(entity string) string {
	root := (&api.Condition{Entity: entity}).Root()
	name, of := strings.CutPrefix(root, "host/")
	if !of || n[root] != "" {
		return entity
	}
	for path, other := range n {
		if other == name && strings.HasPrefix(path, "host/") {
			return path + strings.TrimPrefix(entity, root)
		}
	}
	return entity
}

var hostID = regexp.MustCompile(`(host/)?[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// fill adds the names of what a line is about and of a host that acted, and replaces ids of hosts in its text.
func (n rootNames) fill(e *api.Entry) {
	e.Entity = n.path(e.Entity)
	e.Name = n.of(e.Entity)
	if strings.HasPrefix(e.By, "host/") {
		e.ByName = n[e.By]
	}
	if e.Kind == "" { // a line of the audit record
		e.Text = hostID.ReplaceAllStringFunc(e.Text, func(id string) string {
			return cmp.Or(n["host/"+strings.TrimPrefix(id, "host/")], id)
		})
	}
}
