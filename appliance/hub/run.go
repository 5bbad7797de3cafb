package hub

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/campaign"
	"roost/appliance/hub/database"
	"roost/images"
)

const keptCampaigns = 20 // closed ones

// run is a campaign with its sites.
type run struct {
	api.Campaign
	sites  []api.CampaignSite
	index  map[string]int    // positions by site ID
	orders map[string]*order // orders by site ID; empty for an update
	// selector is what a site must match until it begins. It omits the state, which changes with each outage.
	selector api.Selector
}

func newRun(c api.Campaign) *run {
	selector, _ := api.ParseSelector(c.Select) // validated at the start
	return &run{Campaign: c, index: map[string]int{}, orders: map[string]*order{}, selector: selector.Without("state")}
}

func (h *Hub) loadCampaign(row database.Row) error {
	var c api.Campaign
	err := json.Unmarshal(row.Body, &c)
	api.AddCodes(&c)
	h.campaigns = append(h.campaigns, newRun(c))
	return err
}

// runOf returns the campaign and the site of a record whose ID is CAMPAIGN/SITE.
func (h *Hub) runOf(row database.Row) (*run, string) {
	id, site, _ := strings.Cut(row.ID, "/")
	if i := slices.IndexFunc(h.campaigns, func(r *run) bool { return r.ID == id }); i >= 0 {
		return h.campaigns[i], site
	}
	return newRun(api.Campaign{}), site
}

func (h *Hub) loadCampaignSite(row database.Row) error {
	r, _ := h.runOf(row)
	var step api.CampaignSite
	err := json.Unmarshal(row.Body, &step)
	api.AddCodes(&step)
	r.sites = append(r.sites, step)
	return err
}

func (h *Hub) loadOrder(row database.Row) error {
	r, site := h.runOf(row)
	r.orders[site] = &order{}
	return json.Unmarshal(row.Body, r.orders[site])
}

func (h *Hub) sortCampaigns() {
	slices.SortFunc(h.campaigns, func(a, b *run) int { return strings.Compare(a.ID, b.ID) })
	for _, r := range h.campaigns {
		slices.SortStableFunc(r.sites, func(a, b api.CampaignSite) int { return a.Wave - b.Wave })
		for i, s := range r.sites {
			r.index[s.Site] = i
		}
	}
}

// changes returns what must be stored for the next state of a campaign, whose sites may only have been changed or
// appended to.
func (r *run) changes(next api.Campaign, sites []api.CampaignSite) (out []database.Change) {
	if !reflect.DeepEqual(next, r.Campaign) {
		out = append(out, database.Change{Table: database.Campaigns, ID: next.ID, Value: next})
	}
	for i := range sites {
		if r.differs(sites, i) {
			id := next.ID + "/" + sites[i].Site
			out = append(out, database.Change{Table: database.CampaignSites, ID: id, Value: sites[i]})
		}
	}
	return out
}

// differs reports whether the site at a position is new or has changed.
func (r *run) differs(sites []api.CampaignSite, i int) bool {
	return i >= len(r.sites) || sites[i] != r.sites[i]
}

// saveRun stores the next state of a campaign, together with other changes.
func (h *Hub) saveRun(
	ctx context.Context, r *run, next api.Campaign, sites []api.CampaignSite, more ...database.Change,
) error {
	more = append(more, r.changes(next, sites)...)
	if len(more) == 0 {
		return nil
	}
	if err := h.db.Write(ctx, more...); err != nil {
		return err
	}
	all := !reflect.DeepEqual(next, r.Campaign)
	for i := range sites {
		if s := h.sites[sites[i].Site]; s != nil && (all || r.differs(sites, i)) {
			s.wake()
		}
		if i >= len(r.sites) {
			r.index[sites[i].Site] = i
		}
	}
	r.Campaign = next
	r.sites = sites
	return nil
}

// assignment returns the campaign of a kind that decides a site's task: the one in which it has begun, or else the
// newest in which it waits. So a site that has missed several campaigns takes only the last.
func (h *Hub) assignment(id, kind string) (found *run, step *api.CampaignSite) {
	for _, r := range slices.Backward(h.campaigns) {
		if r.Closed || r.Kind != kind {
			continue
		}
		i, included := r.index[id]
		switch {
		case !included || r.sites[i].State.Finished():
		case !r.sites[i].State.Pending():
			return r, &r.sites[i]
		case found == nil && r.State != api.Aborted:
			found = r
			step = &r.sites[i]
		}
	}
	return found, step
}

// refusedBy returns a stopped campaign whose task a site has refused. The site keeps that task, and with it its own
// alarm, until a person ends the stop.
func (h *Hub) refusedBy(id, kind string) (*run, *api.CampaignSite) {
	for _, r := range slices.Backward(h.campaigns) {
		i, included := r.index[id]
		if included && r.Kind == kind && r.State == api.Stopped && r.sites[i].State == api.TaskFailed &&
			r.sites[i].Begun.IsZero() {
			return r, &r.sites[i]
		}
	}
	return nil, nil
}

// task returns the task of a kind that a site should work on, or nil. The order of the task is a separate result.
func (h *Hub) task(s *site, kind string) (*api.Task, *order) {
	r, step := h.assignment(s.id, kind)
	if r == nil {
		r, step = h.refusedBy(s.id, kind)
	}
	if r == nil || step.State == api.TaskWaiting || step.State == api.TaskStaging && !campaign.Proceeds(&r.Campaign) {
		return nil, nil
	}
	return &api.Task{
		ID: campaign.TaskID(&r.Campaign, step), Releases: r.Releases,
		MayBegin: campaign.MayBegin(&r.Campaign, step), Retry: step.Attempt > 0,
	}, r.orders[s.id]
}

// observe returns what a campaign needs to know about a site.
func (h *Hub) observe(r *run, id string) campaign.Site {
	s := h.sites[id]
	if s == nil {
		return campaign.Site{Excluded: "it was removed from the fleet"}
	}
	assigned, _ := h.assignment(id, r.Kind)
	out := campaign.Site{Connected: s.link != nil, LastSeen: s.LastSeen, Elsewhere: assigned != r}
	if s.Report == nil {
		return out
	}
	task := s.Report.Update
	out.Alarms = s.Report.Alarms
	out.Current = len(s.Report.Behind(r.Releases)) == 0
	if r.Kind == api.CampaignConfigure {
		task = s.Report.Configure
		out.Current = s.Report.Versions.Order.Compare(r.orders[id].version()) >= 0
	} else if len(s.Report.Releases()) == 0 { // a site that has just started may not have recorded any
		out.Current = false
	}
	if task != nil {
		out.Task = *task
	}
	switch {
	case !s.allows(r.Kind):
		out.Excluded = "its membership does not have the permission " + r.Kind
	case len(r.Groups) > 0 && !slices.Contains(r.Groups, s.group):
		out.Excluded = "it was moved to another group"
	case r.Kind == api.CampaignConfigure && h.hasLaterOrder(r, id):
		out.Excluded = "a later campaign has another order for it"
	case !r.selector.Matches(s.values) &&
		(len(s.Report.Releases()) > 0 || !r.selector.Without("version").Matches(s.values)):
		out.Excluded = "it no longer matches the selector" // frozen: release 0.4 compares it
		out.ExcludedCode = api.CodeDeselected
	case r.Kind == api.CampaignUpdate && h.skipsRelease(s, r.Releases):
		out.Excluded = images.ErrSkippedRelease.Error()
		out.ExcludedCode = api.CodeSkipsRelease
	}
	return out
}

func (h *Hub) hasLaterOrder(r *run, id string) bool {
	return slices.ContainsFunc(h.campaigns, func(other *run) bool {
		return other.ID > r.ID && other.orders[id] != nil
	})
}

func (h *Hub) world(r *run, now time.Time) campaign.World {
	return campaign.World{Now: now, HubStart: h.started,
		Site: func(id string) campaign.Site { return h.observe(r, id) }}
}

func (h *Hub) advanceCampaigns(ctx context.Context, now time.Time) error {
	for i, r := range h.campaigns {
		if r.Closed {
			continue
		}
		sites := r.sites
		superseded := isSuperseded(r, h.campaigns[i+1:])
		if superseded != nil {
			sites = skipPending(sites, "campaign "+superseded.ID+" has replaced this one", now)
		} else {
			sites = h.withLatecomers(r, now)
		}
		next, sites := campaign.Step(r.Campaign, sites, h.world(r, now))
		next.Closed = next.Closed || superseded != nil && !slices.ContainsFunc(sites, isUnderway)
		var records []database.Change
		if next.State != r.State {
			records = append(records, h.recordState(&next))
		}
		if err := h.saveRun(ctx, r, next, sites, records...); err != nil {
			return err
		}
	}
	return nil
}

// recordState returns the audit record of a state that a campaign has entered without a person.
func (h *Hub) recordState(c *api.Campaign) database.Change {
	return h.record(groupOf(c), api.Record{
		Actor: "manager/campaign", Action: "campaign is " + string(c.State), Subject: "campaign/" + c.ID,
		Detail: c.Reason,
	})
}

func isUnderway(s api.CampaignSite) bool {
	return s.State == api.TaskUpdating || s.State == api.TaskSoaking
}

func skipPending(sites []api.CampaignSite, reason string, now time.Time) []api.CampaignSite {
	sites = slices.Clone(sites)
	for i, s := range sites {
		if s.State.Pending() {
			sites[i] = campaign.Skip(s, reason, now)
		}
	}
	return sites
}

// isSuperseded returns the later campaign that has become the target of all sites of a finished update, or nil.
func isSuperseded(r *run, later []*run) *run {
	for _, other := range later {
		covers := (other.Select == "" || other.Select == r.Select) &&
			(&api.Person{Groups: other.Groups}).CoversAll(r.Groups)
		if r.State == api.Done && r.Kind == api.CampaignUpdate && other.isTarget() && covers &&
			!slices.ContainsFunc(r.Releases, func(old api.ReleaseRef) bool {
				return !slices.ContainsFunc(other.Releases, func(newer api.ReleaseRef) bool {
					return newer.Name == old.Name && newer.Version.Compare(old.Version) >= 0
				})
			}) {
			return other
		}
	}
	return nil
}

// isTarget reports whether an update has begun its last wave, and so also applies to sites that match it later.
func (r *run) isTarget() bool {
	return r.Kind == api.CampaignUpdate && !r.StageOnly && r.Wave == r.Last && campaign.Proceeds(&r.Campaign)
}

// withLatecomers returns the sites of a campaign. A target gains those that it has not included yet, and takes back
// those that match its selector again, or have been updated to release 0.4.
func (h *Hub) withLatecomers(r *run, now time.Time) []api.CampaignSite {
	if !r.isTarget() {
		return r.sites
	}
	var sites []api.CampaignSite               // nil while there is no latecomer, as in most rounds
	selector, _ := api.ParseSelector(r.Select) // validated at the start
	for _, s := range h.byName {
		i, included := r.index[s.id]
		if included && !h.mayReturn(r, s, r.sites[i]) || !r.wants(s) || !selector.Matches(s.values) {
			continue
		}
		if sites == nil {
			sites = slices.Clone(r.sites)
		}
		step := api.CampaignSite{Site: s.id, Name: s.name, Wave: r.Last, State: api.TaskWaiting, Since: now}
		if included {
			step.Attempt = sites[i].Attempt
			sites[i] = step
		} else {
			sites = append(sites, step)
		}
	}
	if sites == nil {
		return r.sites
	}
	return sites
}

// mayReturn reports whether a site was skipped for a reason that does not last.
func (h *Hub) mayReturn(r *run, s *site, step api.CampaignSite) bool {
	return step.State == api.TaskSkipped && (step.ReasonCode == api.CodeDeselected ||
		step.ReasonCode == api.CodeSkipsRelease && s.Report != nil && !h.skipsRelease(s, r.Releases))
}

// wants reports whether a site is selected by an update, and needs it.
func (r *run) wants(s *site) bool {
	return s.needs(r.Releases) && (&api.Person{Groups: r.Groups}).Covers(s.group) && r.selector.Matches(s.values)
}

// missedTarget returns the finished campaign that selects a site but will not update it, and since when. It ignores a
// failure that no person has accepted, which has its own alarm.
func (h *Hub) missedTarget(s *site) (*run, time.Time) {
	for _, r := range slices.Backward(h.campaigns) {
		if r.State != api.Done || !r.isTarget() || !r.wants(s) {
			continue
		}
		i, included := r.index[s.id]
		if next, _ := h.assignment(s.id, r.Kind); next != nil || !included ||
			r.sites[i].State == api.TaskFailed && !r.sites[i].Accepted {
			break
		}
		return r, slices.MaxFunc([]time.Time{r.sites[i].Since, s.Switched}, time.Time.Compare)
	}
	return nil, time.Time{}
}

// needs reports whether a site takes updates from the hub, and runs an older version of one of the releases.
func (s *site) needs(releases []api.ReleaseRef) bool {
	return s.allows(api.AllowUpdate) && !s.Report.Offline && len(s.Report.Behind(releases)) > 0
}

// groupOf returns the group whose people may read a campaign's audit records.
func groupOf(c *api.Campaign) string {
	if len(c.Groups) == 1 {
		return c.Groups[0]
	}
	return ""
}

// trimCampaigns deletes the oldest closed campaigns, except those with failures that no person has accepted.
func (h *Hub) trimCampaigns(ctx context.Context) error {
	closed := slices.DeleteFunc(slices.Clone(h.campaigns), func(r *run) bool { return !r.Closed || r.Incomplete() })
	for _, r := range closed[:max(0, len(closed)-keptCampaigns)] {
		changes := []database.Change{{Table: database.Campaigns, ID: r.ID}}
		for _, s := range r.sites {
			changes = append(changes, database.Change{Table: database.CampaignSites, ID: r.ID + "/" + s.Site},
				database.Change{Table: database.Orders, ID: r.ID + "/" + s.Site})
		}
		if err := h.db.Write(ctx, changes...); err != nil {
			return err
		}
		h.campaigns = slices.DeleteFunc(h.campaigns, func(other *run) bool { return other == r })
	}
	return nil
}
