package hub

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/alarm"
	"roost/appliance/hub/database"
	"roost/appliance/rest"
	"roost/images"
)

const maxLabels = 32

// siteRecord is the stored part of a site. Its labels are replaced, never changed.
type siteRecord struct {
	Admission *api.SignedDocument `json:"admission,omitempty"`
	Order     *order              `json:"order,omitempty"` // the last one that the site has applied
	Labels    map[string]string   `json:"labels,omitempty"`
	Added     time.Time           `json:"added,omitzero"`
	Removed   api.DocumentVersion `json:"removed,omitzero"`  // last admission of a removed site
	Retired   []images.Digest     `json:"retired,omitempty"` // controller CAs; replaced, never changed
	Removal   *removal            `json:"removal,omitempty"` // details of a removed site
}

// reportRecord is the last report of a site. The report is replaced, never changed.
type reportRecord struct {
	Report   *api.FleetReport `json:"report"` // nil: the site has not reported
	LastSeen time.Time        `json:"lastSeen"`
	Drifted  time.Time        `json:"drifted,omitzero"`  // time since when the report has drift
	Switched time.Time        `json:"switched,omitzero"` // last change of the releases that its hosts run
}

// site is the state of an admitted site.
type site struct {
	siteRecord
	reportRecord
	id, name, group string
	subject         *alarm.Site // the same, for its alarms; replaced, never changed
	summary
	admitted    api.DocumentVersion
	plan        *api.SitePlan // nil unless it is still to be installed through the hub
	unconfirmed bool          // no admin has confirmed that the intended machine has become the site
	calling     time.Time     // time since when a machine with its one-time key waits; zero if none does

	link      *connection // nil while it is not connected
	instances [2]string   // instances of the controller that linked last, and of the one before
	doubled   episode
	linked    [flapLinks]time.Time // starts of its last links, oldest first
	flapping  episode
	calls     map[string]*siteCall // pending ones, by ID
	openCalls []*siteCall
	backups   []api.FleetBackup // newest first
	backedUp  time.Time         // last upload or offer of a stored backup, since the hub's start

	diagnostic []*diagnosticLink // links of its controllers without quorum, by name
	diagnosed  time.Time         // last heartbeat on any such link

	uploading sync.Mutex   // held while a chunk of a backup is stored; not guarded by the hub's mutex
	bodies    atomic.Int32 // number of its requests whose body is in memory
}

func (h *Hub) siteRoutes() []*route {
	return []*route{
		on(http.MethodGet, "/v1/sites", reader, "listSites", h.listSites).
			reads("select", "host", "documents", "orders", "after", "limit"),
		on(http.MethodGet, "/v1/sites/{site}", reader, "showSite", h.showSite).reads("removed", "orders").
			orVMOperator(),
		on(http.MethodPost, "/v1/sites/{site}/labels", operator, "labelSite", h.labelSite).audited("label site"),
		on(http.MethodDelete, "/v1/sites/{site}", admin, "removeSite", h.removeSite).audited("remove site").withKey(),
	}
}

func (h *Hub) loadSite(row database.Row) error {
	var r siteRecord
	err := json.Unmarshal(row.Body, &r)
	if r.Admission == nil {
		h.removed[row.ID] = r
	} else {
		h.setSite(row.ID, r)
	}
	return err
}

func (h *Hub) loadReport(row database.Row) error {
	if s := h.sites[row.ID]; s != nil { // unless it was removed while its report was being written
		err := json.Unmarshal(row.Body, &s.reportRecord)
		s.setReport(s.Report)
		return err
	}
	return nil
}

func (h *Hub) setSite(id string, r siteRecord) *site {
	s := h.sites[id]
	if s == nil {
		s = &site{id: id}
		h.sites[id] = s
	}
	a := charter.Content[api.Admission](r.Admission)
	s.siteRecord = r
	s.name = a.Name
	s.group = a.Group
	s.admitted = a.Version
	s.plan = a.Plan
	s.unconfirmed = a.Unconfirmed
	s.subject = &alarm.Site{ID: id, Name: a.Name, Group: a.Group}
	s.setReport(s.Report) // its alarms refer to the subject
	delete(h.removed, id)
	return s
}

// saveSite stores the record of a site, together with other changes.
func (h *Hub) saveSite(c *call, id string, r siteRecord, more ...database.Change) error {
	if r.Added.IsZero() {
		r.Added = h.config.Now()
	}
	if err := h.db.Write(c.ctx, append(more, database.Change{Table: database.Sites, ID: id, Value: r})...); err != nil {
		return err
	}
	s := h.sites[id]
	if s != nil {
		h.byName = slices.DeleteFunc(h.byName, func(other *site) bool { return other == s })
	}
	s = h.setSite(id, r)
	i, _ := slices.BinarySearchFunc(h.byName, s, compareNames)
	h.byName = slices.Insert(h.byName, i, s)
	if s.link != nil && s.checkRetired(s.link.chain) != nil {
		s.disconnect()
	}
	s.dropDiagnostic(func(l *diagnosticLink) bool { return s.checkRetired(l.chain) != nil })
	s.wake()
	return nil
}

func compareNames(a, b *site) int { return strings.Compare(a.name, b.name) }

func (h *Hub) sortSites() { h.byName = slices.SortedFunc(maps.Values(h.sites), compareNames) }

// saveReports writes the reports that have changed, in batches that do not delay other writes for long.
func (h *Hub) saveReports(ctx context.Context) error {
	h.mu.Lock()
	var changes []database.Change
	sites := h.unsaved
	for s := range sites {
		changes = append(changes, database.Change{Table: database.Reports, ID: s.id, Value: s.reportRecord})
	}
	h.unsaved = map[*site]bool{}
	h.mu.Unlock()
	for batch := range slices.Chunk(changes, 200) {
		if err := h.db.Write(ctx, batch...); err != nil {
			h.mu.Lock()
			defer h.mu.Unlock()
			maps.Copy(h.unsaved, sites)
			return err
		}
	}
	return nil
}

func (s *site) state() string {
	switch {
	case s.Removed != api.DocumentVersion{}:
		return api.SiteRemoved
	case s.Report == nil && !s.calling.IsZero():
		return api.SiteCalling
	case s.Report == nil:
		return api.SitePlanned
	case s.link != nil:
		return api.SiteConnected
	case s.Report.Offline:
		return api.SiteOffline
	case len(s.diagnostic) > 0:
		return api.SiteNoQuorum
	}
	return api.SiteSilent
}

// waitsFor returns the step that a new site waits for, or "".
func (s *site) waitsFor() api.SiteStep {
	switch {
	case s.Removed != api.DocumentVersion{}:
	case s.plan != nil && (s.plan.Machine != "" || s.Report != nil):
		return api.StepCompletion
	case s.plan != nil && !s.calling.IsZero():
		return api.StepInstallation
	case s.plan != nil && s.plan.Key != "":
		return api.StepMachine
	case s.plan != nil:
		return api.StepMedium
	case s.Report == nil:
		return api.StepReport
	case s.unconfirmed:
		return api.StepConfirmation
	}
	return ""
}

func (s *site) allows(permission string) bool {
	return s.Report != nil && slices.Contains(s.Report.Allow, permission)
}

// values returns what a selector compares with a key.
func (s *site) values(key string) (out []string) {
	switch key {
	case "name":
		return []string{s.name}
	case "group":
		return []string{s.group}
	case "state":
		if s.waitsFor() == api.StepConfirmation {
			return []string{s.state(), api.SiteUnconfirmed}
		}
		return []string{s.state()}
	case "version":
		for _, r := range s.running {
			out = append(out, string(r.Value().Version))
		}
	default:
		if value, ok := s.Labels[key]; ok {
			return []string{value}
		}
	}
	return out
}

// hasHost reports whether the site's last report has a host whose name contains all words.
func (s *site) hasHost(words []string) bool {
	return s.Report != nil && slices.ContainsFunc(s.Report.Hosts, func(h api.FleetHost) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(h.Name, word) })
	})
}

// show returns a site as a list has it.
func (h *Hub) show(s *site) api.FleetSite {
	alarms := h.countAlarms(s)
	out := api.FleetSite{
		ID: s.id, Name: s.name, Group: s.group, Labels: s.Labels, State: s.state(), LastSeen: s.LastSeen,
		WaitsFor: s.waitsFor(), Active: alarms.Active, Shelved: alarms.Shelved, DiagnosticLinks: s.showDiagnostic(),
	}
	if len(s.backups) > 0 {
		out.NewestBackup = s.backups[0].Time
	}
	if r := s.Report; r != nil {
		out.Hosts = len(r.Hosts)
		out.Releases = r.Releases()
		out.Drift = r.Drift
		out.Charter = r.Versions.Charter.Serial
		out.DataBackup = r.DataBackup
	}
	return out
}

// showAdmitted is [Hub.show] with all that is needed to trust the site's controllers.
func (h *Hub) showAdmitted(s *site) api.FleetSite {
	out := h.show(s)
	out.Documents.Admission = s.Admission
	out.Retired = s.Retired
	return out
}

func (h *Hub) listSites(c *call, _ *nothing) (*api.HubPage[api.FleetSite], error) {
	sites, err := h.selected(c)
	if words := strings.Fields(strings.ToLower(c.query("host"))); len(words) > 0 {
		sites = slices.DeleteFunc(sites, func(s *site) bool { return !s.hasHost(words) })
	}
	switch {
	case err != nil:
		return nil, err
	case c.query("documents") != "true" || c.browser:
		return page(c, sites, h.show)
	case c.query("orders") == "false":
		return page(c, sites, h.showAdmitted)
	}
	if _, err := h.selectorForChange(c.person, c.query("select")); err != nil { // orders are about to be signed
		return nil, err
	}
	out, err := page(c, sites, h.showAdmitted)
	if err != nil {
		return nil, err
	}
	return out, h.addOrders(c, out)
}

// addOrders adds the last order to each site of a page, and drops the sites whose orders cannot fit.
func (h *Hub) addOrders(c *call, p *api.HubPage[api.FleetSite]) (err error) {
	size := 0
	for i := range p.Items {
		if size > rest.PageBytes {
			p.Items = p.Items[:i]
			break
		}
		item := &p.Items[i]
		last, unfinished := h.lastOrder(h.sites[item.ID], nil)
		if last == nil {
			continue
		}
		item.Documents.Order, err = h.parts.unpack(c.ctx, last)
		if err != nil {
			return err
		}
		size += len(item.Documents.Order.Document)
		if unfinished != nil {
			item.Campaign = unfinished.ID
		}
	}
	return nil
}

func (h *Hub) showSite(c *call, _ *nothing) (out api.FleetSite, err error) {
	if s := c.site; c.isVMOperator() { // they need the admission to authenticate the site
		out = api.FleetSite{ID: s.id, Name: s.name, Group: s.group, State: s.state(), Retired: s.Retired}
		out.Documents.Admission = s.Admission
		return out, nil
	}
	if c.browser {
		out = h.show(c.site)
	} else {
		out = h.showAdmitted(c.site)
	}
	out.Report = c.site.Report
	out.Backups = c.site.backups
	if c.site.plan != nil {
		out.Target = h.target(c.site)
	}
	if !c.browser && c.query("orders") != "false" {
		out.Documents.Order, err = h.parts.unpack(c.ctx, c.site.Order)
	}
	return out, err
}

func (h *Hub) labelSite(c *call, in *api.LabelChange) (out api.FleetSite, err error) {
	next := c.site.siteRecord
	next.Labels = map[string]string{}
	maps.Copy(next.Labels, c.site.Labels)
	for _, key := range in.Remove {
		delete(next.Labels, key)
	}
	for key, value := range in.Set {
		if err := api.CheckLabel(key, value); err != nil {
			return out, err
		}
		next.Labels[key] = value
	}
	if len(next.Labels) > maxLabels {
		return out, api.Invalid.Errorf("cannot label site %s: it would have more than %d labels", c.site.name,
			maxLabels)
	}
	var labels []string
	for _, key := range slices.Sorted(maps.Keys(next.Labels)) {
		labels = append(labels, key+"="+next.Labels[key])
	}
	detail := cmp.Or(strings.Join(labels, ", "), "no labels")
	err = h.saveSite(c, c.site.id, next, h.audit(c, "site/"+c.site.name, detail))
	return h.show(c.site), err
}
