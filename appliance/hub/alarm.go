package hub

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unique"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/hub/database"
	"roost/images"
)

const (
	warmUp      = 10 * time.Minute // after the hub's start, in which sites reconnect
	silentAfter = 10 * time.Minute
	massWindow  = 5 * time.Minute // in which sites must become silent to share one alarm
	doubledFor  = 15 * time.Minute
	flapLinks   = 6 // within flappingFor
	flappingFor = 30 * time.Minute
	backupAge   = 48 * time.Hour
	longPause   = 24 * time.Hour
	maxShelve   = 30 * 24 * time.Hour
)

// alarm refers to an alarm in a report, or to one of the hub.
type alarm struct {
	*api.FleetAlarm
	site   *site    // nil if it is about several sites or a campaign
	groups []string // without a site: the groups that it is about; empty: all
	own    bool     // the hub has raised it

	// Copies from FleetAlarm; see [summary].
	id     [alarmIDLength]byte
	class  unique.Handle[alarmClass]
	raised int64 // microseconds
}

// episode is a series of events.
type episode struct{ first, last time.Time }

// extend adds an event, and reports whether it begins a new episode because the last one is longer ago than gap.
func (e *episode) extend(now time.Time, gap time.Duration) bool {
	begins := now.Sub(e.last) > gap
	if e.last = now; begins {
		e.first = now
	}
	return begins
}

// mark is an acknowledgment or shelving at the hub. It does not affect the site's own receivers.
type mark struct {
	Raised       time.Time       `json:"raised"` // of the occurrence that was acknowledged
	Acknowledged *api.Annotation `json:"acknowledged,omitempty"`
	Shelved      *api.Annotation `json:"shelved,omitempty"`
}

func (h *Hub) alarmRoutes() []*route {
	post, path := http.MethodPost, "/v1/alarms/{alarm}/"
	return []*route{
		on(http.MethodGet, "/v1/alarms", reader, "listAlarms", h.listAlarms).
			reads("select", "kind", "all", "after", "limit"),
		on(post, path+"acknowledge", operator, "acknowledgeAlarm", h.acknowledge).audited("acknowledge alarm"),
		on(post, path+"shelve", operator, "shelveAlarm", h.shelve).audited("shelve alarm"),
	}
}

func (h *Hub) warmingUp(now time.Time) bool { return now.Sub(h.started) < warmUp }

func newAlarm(kind, scope string, raised time.Time, text string) alarm {
	k, _ := catalogue.Get(kind)
	a := alarmOf(&api.FleetAlarm{
		ID: alarmID(scope, kind, ""), Kind: kind, Severity: api.Severity(k.Severity), Title: k.Title, Text: text,
		Remedy: k.Remedy[0].Do, Raised: raised.UTC(),
	})
	a.own = true
	return a
}

// hubAlarm returns an alarm about the hub itself.
func hubAlarm(kind string, raised time.Time, text string) []alarm {
	a := newAlarm(kind, "hub", raised, api.Sanitize(text, maxText))
	a.Name = "hub"
	return []alarm{a}
}

// ownAlarms derives the hub's alarms from its records.
func (h *Hub) ownAlarms(now time.Time) (out []alarm) {
	silent, sizes := map[string][]*site{}, map[string]int{}
	for _, s := range h.byName {
		if sizes[s.group]++; s.state() == api.SiteSilent {
			silent[s.group] = append(silent[s.group], s)
		}
		out = append(out, h.siteAlarms(s, now)...)
	}
	if !h.warmingUp(now) {
		for group, sites := range silent {
			out = append(out, silenceAlarms(group, sites, sizes[group], now)...)
		}
	}
	for _, r := range h.campaigns {
		out = append(out, r.alarms(now)...)
	}
	return out
}

func (h *Hub) siteAlarms(s *site, now time.Time) (out []alarm) {
	add := func(kind string, raised time.Time, text string) {
		a := newAlarm(kind, s.id, raised, api.Sanitize(text, maxText))
		a.site = s
		out = append(out, a)
	}
	if now.Sub(s.doubled.last) < doubledFor {
		add("site-doubled", s.doubled.first, "two controllers take turns on the site's link")
	} else if now.Sub(s.flapping.last) < flappingFor {
		add("site-flapping", s.flapping.first, "its link ends again and again")
	}
	if !s.Drifted.IsZero() {
		add("site-drifted", s.Drifted, "the site has changed "+strings.Join(s.Report.Drift, ", "))
	}
	if r, since := h.missedTarget(s); r != nil {
		text := "it is missing the " + r.Title() + " of campaign " + r.ID
		if h.skipsRelease(s, r.Releases) {
			text += "; " + images.ErrSkippedRelease.Error()
		}
		add("site-behind", since, text)
	}
	if h.warmingUp(now) {
		return out
	}
	if s.state() == api.SiteCalling && now.Sub(s.calling) >= silentAfter {
		add("site-calling", s.calling.Add(silentAfter), "its machine waits for the installation")
	}
	// The serial of an admission is the time of its signature, and so that of a planned site's last grant.
	expected := s.plan == nil || s.plan.Machine != "" && now.Sub(time.Unix(s.admitted.Serial, 0)) >= time.Hour
	if expected && s.Report == nil && now.Sub(s.Added) >= silentAfter {
		add("site-never-seen", s.Added.Add(silentAfter), "it has not reported since its admission")
	}
	newest := s.Added
	if len(s.backups) > 0 {
		newest = s.backups[0].Time
	}
	if s.link != nil && s.allows(api.AllowBackup) && now.Sub(newest) > backupAge {
		add("site-backup-old", newest.Add(backupAge), "the hub has received no new backup for two days")
	}
	return out
}

func (r *run) alarms(now time.Time) []alarm {
	kind, text, raised := "campaign-paused", " is on hold: ", r.Changed
	switch {
	case r.Incomplete():
		kind, text = "campaign-incomplete", " is done, but "
	case r.State == api.Stopped:
		kind, text = "campaign-stopped", " has stopped: "
	case r.State != api.Paused:
		return nil
	case r.ReasonCode == api.CodePauseRequested: // otherwise no person knows of the pause
		if raised = raised.Add(longPause); now.Before(raised) {
			return nil
		}
	}
	a := newAlarm(kind, r.ID, raised, api.Sanitize(r.Title()+text+r.Reason, maxText))
	a.Name, a.groups = "campaign "+r.ID, r.Groups
	return []alarm{a}
}

// silenceAlarms returns one alarm for each silent site of a group, or one for many that became silent together.
func silenceAlarms(group string, silent []*site, size int, now time.Time) (out []alarm) {
	slices.SortFunc(silent, func(a, b *site) int { return a.LastSeen.Compare(b.LastSeen) })
	for first, end := 0, 0; first < len(silent); first++ {
		s := silent[first]
		for end < len(silent) && silent[end].LastSeen.Sub(s.LastSeen) <= massWindow {
			end++
		}
		raised := s.LastSeen.Add(max(silentAfter, missedHeartbeats*api.HeartbeatInterval(s.Report.HeartbeatSeconds)))
		if now.Before(raised) {
			continue
		}
		if n := end - first; n >= 3 && n*5 >= size {
			// The scope is coarse, so that the alarm keeps its ID while its first sites return.
			scope := group + s.LastSeen.UTC().Format(" 2006-01-02T15")
			a := newAlarm("sites-silent", scope, raised, fmt.Sprintf("%d of %d sites became silent together", n, size))
			a.Name, a.groups = "group "+group, []string{group}
			out, first = append(out, a), end-1
			continue
		}
		a := newAlarm("site-silent", s.id, raised,
			"no heartbeat since "+s.LastSeen.UTC().Format("2006-01-02 15:04 MST"))
		a.site = s
		out = append(out, a)
	}
	return out
}

// activeAlarms returns the alarms that a person may see of the sites that a selector matches. An alarm without a site
// matches by its groups.
func (h *Hub) activeAlarms(p *api.Person, selector api.Selector) []*alarm {
	sites, n := h.matching(p, selector), len(h.alarms)
	for _, s := range sites {
		n += len(s.alarms)
	}
	out := make([]*alarm, 0, n)
	for _, s := range sites {
		for i := range s.alarms {
			out = append(out, &s.alarms[i])
		}
	}
	limited := selector.Groups()
	for i, a := range h.alarms {
		if a.site != nil && h.sites[a.site.id] == a.site && p.Covers(a.site.group) && selector.Matches(a.site.values) ||
			a.site == nil && p.CoversAll(a.groups) && (limited == nil || len(a.groups) == 0 ||
				slices.ContainsFunc(a.groups, func(g string) bool { return slices.Contains(limited, g) })) {
			out = append(out, &h.alarms[i])
		}
	}
	return out
}

func (h *Hub) isShelved(a *alarm, now time.Time) bool {
	shelved := h.marks[string(a.id[:])].Shelved
	return shelved != nil && now.Before(shelved.Until)
}

func (h *Hub) showAlarm(a *alarm) api.FleetAlarm {
	out, m := *a.FleetAlarm, h.marks[a.ID]
	if a.site != nil {
		out.Site, out.Group, out.Stale = a.site.name, a.site.group, !a.own && a.site.link == nil
	} else if len(a.groups) == 1 {
		out.Group = a.groups[0]
	}
	if m.Raised.Equal(a.Raised) {
		out.Acknowledged = m.Acknowledged
	}
	if h.isShelved(a, h.config.Now()) {
		out.Shelved = m.Shelved
	}
	return out
}

// urgency has the sort keys of an alarm. The reports are spread over the heap, so comparing them would miss the cache.
type urgency struct {
	rank   int
	raised int64 // microseconds
	alarm  *alarm
}

// byUrgency sorts the most severe alarms first, then the newest.
func byUrgency(alarms []*alarm) []urgency {
	out := make([]urgency, len(alarms))
	for i, a := range alarms {
		out[i] = urgency{a.class.Value().severity.Rank(), a.raised, a}
	}
	slices.SortFunc(out, func(a, b urgency) int {
		if order := cmp.Or(b.rank-a.rank, cmp.Compare(b.raised, a.raised)); order != 0 {
			return order
		}
		return strings.Compare(a.alarm.ID, b.alarm.ID)
	})
	return out
}

func (h *Hub) listAlarms(c *call, _ *nothing) (*api.HubPage[api.FleetAlarm], error) {
	selector, err := api.ParseSelector(c.query("select"))
	if err != nil {
		return nil, err
	}
	kind, all, now := c.query("kind"), c.query("all") == "true", h.config.Now()
	alarms := slices.DeleteFunc(h.activeAlarms(c.person, selector), func(a *alarm) bool {
		return kind != "" && a.class.Value().kind != kind || !all && h.isShelved(a, now)
	})
	return page(c, byUrgency(alarms), func(u urgency) api.FleetAlarm { return h.showAlarm(u.alarm) })
}

func (h *Hub) acknowledge(c *call, in *api.Annotation) (api.FleetAlarm, error) {
	return h.markAlarm(c, in, func(m *mark, a *alarm) {
		m.Raised, m.Acknowledged, in.Until = a.Raised, in, time.Time{}
	})
}

// shelve hides an alarm until a time. Without one, it ends the shelving.
func (h *Hub) shelve(c *call, in *api.Annotation) (api.FleetAlarm, error) {
	if in.Until.After(h.config.Now().Add(maxShelve)) {
		return api.FleetAlarm{}, api.Invalid.Errorf("cannot shelve alarm: want at most 30 days")
	}
	return h.markAlarm(c, in, func(m *mark, _ *alarm) { m.Shelved = in })
}

func (h *Hub) markAlarm(c *call, in *api.Annotation, change func(*mark, *alarm)) (out api.FleetAlarm, err error) {
	id, alarms := c.request.PathValue("alarm"), h.activeAlarms(c.person, nil)
	i := slices.IndexFunc(alarms, func(a *alarm) bool { return a.ID == id })
	if i < 0 {
		return out, api.NotFound.Errorf("cannot find alarm %.30q; roost fleet alarms -o wide lists the active ones", id)
	}
	a, m := alarms[i], h.marks[id]
	in.By, in.Time, in.Note = c.person.Name, h.config.Now().UTC(), api.Sanitize(in.Note, maxText)
	change(&m, a)
	c.site = a.site
	record := h.audit(c, "alarm/"+id, strings.TrimSpace(a.Kind+" "+cmp.Or(h.showAlarm(a).Site, a.Name)+" "+in.Note))
	if err := h.db.Write(c.ctx, database.Change{Table: database.Marks, ID: id, Value: m}, record); err != nil {
		return out, err
	}
	h.marks[id] = m
	return h.showAlarm(a), nil
}

// trimMarks deletes the marks of alarms that have cleared, once their shelving has ended.
func (h *Hub) trimMarks(ctx context.Context, now time.Time) error {
	active := map[string]bool{}
	for _, a := range h.activeAlarms(&api.Person{}, nil) {
		active[a.ID] = true
	}
	var changes []database.Change
	for id, m := range h.marks {
		if !active[id] && (m.Shelved == nil || now.After(m.Shelved.Until)) {
			delete(h.marks, id)
			changes = append(changes, database.Change{Table: database.Marks, ID: id})
		}
	}
	return h.db.Write(ctx, changes...)
}
