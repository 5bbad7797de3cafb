package pages

import (
	"cmp"
	"html/template"
	"net/url"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images"
)

type badge struct{ Class, Icon, Word string }

// stateBadge returns the badge for the state of a site, a host, a campaign or a site in a campaign.
func stateBadge(state any) badge {
	var word string
	switch s := state.(type) {
	case api.State:
		word = string(s)
	case api.TaskState:
		word = string(s)
	case string:
		word = s
	}
	switch word {
	case "connected", "done", "available":
		return badge{"good", "circle-check", word}
	case "running", "staging", "updating", "soaking":
		return badge{"busy", "circle-play", word}
	case "silent":
		return badge{"major", "circle-question-mark", word}
	case "stopped", "failed", "lost", "degraded":
		return badge{"major", "triangle-alert", word}
	case "paused":
		return badge{"quiet", "circle-pause", word}
	}
	return badge{"quiet", "circle-dashed", word}
}

func ownFuncs() template.FuncMap {
	return template.FuncMap{
		"state":      stateBadge,
		"severities": func() []api.Severity { return []api.Severity{api.Critical, api.Major, api.Minor, api.Warning} },
		"word":       func(s api.Severity) string { return string(s) },
		"states":     taskStates,
		"some":       func(names []string) []string { return names[:min(len(names), 10)] },
		"done":       func(c api.Campaign) int { return c.Count(api.TaskDone) },
		"total":      func(c api.Campaign) int { return c.Count() - c.Count(api.TaskSkipped) },
		"title":      func(c api.Campaign) string { return c.Title() },
		"doneIn":     func(wave map[api.TaskState]int) int { return wave[api.TaskDone] },
		"count":      func(c api.Campaign, state api.TaskState) int { return c.Count(state) },
		"failed":     func(c api.Campaign) int { return c.Count(api.TaskFailed, api.TaskLost) },
		"bar":        newBar,
		"overall":    func(c api.Campaign) bar { return newBar(c.Progress...) },
		"person":     func(actor string) string { return strings.TrimPrefix(actor, "person/") },
		"seconds":    func(n int) time.Duration { return time.Duration(n) * time.Second },
		"sum":        sum[api.TaskState],
		"sites":      sum[string],
		"verdict":    verdict,
		"siteStates": func() []string {
			return []string{api.SiteConnected, api.SiteSilent, api.SiteOffline, api.SiteCalling, api.SitePlanned}
		},
	}
}

func sum[K comparable](counts map[K]int) (n int) {
	for _, count := range counts {
		n += count
	}
	return n
}

// verdict returns the headline of the fleet. It is good only if no site is silent and no alarm is active.
func verdict(s *api.FleetStatus) badge {
	switch {
	case s.Active[api.Critical] > 0:
		return badge{"critical", "octagon-alert", "The fleet needs attention now"}
	case s.Active[api.Major] > 0:
		return badge{"major", "triangle-alert", "The fleet needs attention"}
	case s.Sites[api.SiteSilent] > 0:
		return badge{"minor", "circle-question-mark", "The state of silent sites is not known"}
	case len(s.Kinds) > 0:
		return badge{"pending", "info", "No alarm is urgent"}
	case len(s.Sites) == 0:
		return badge{"pending", "circle-dashed", "No site has joined yet"}
	}
	return badge{"good", "circle-check", "No alarm is active"}
}

// taskStates returns the states of sites in the order of a bar.
func taskStates() []api.TaskState {
	return []api.TaskState{
		api.TaskDone, api.TaskSoaking, api.TaskUpdating, api.TaskFailed, api.TaskLost, api.TaskSkipped, api.TaskStaged,
		api.TaskStaging, api.TaskWaiting,
	}
}

// bar is a progress bar in units of sites. Those that have not begun are its remainder.
type bar struct {
	Total    int
	Segments []segment
}

type segment struct {
	State       api.TaskState
	From, Width int
}

func newBar(waves ...map[api.TaskState]int) (b bar) {
	c := api.Campaign{Progress: waves}
	from := 0
	for _, state := range taskStates() {
		if n := c.Count(state); n > 0 && !state.Pending() {
			b.Segments = append(b.Segments, segment{state, from, n})
			from += n
		}
	}
	b.Total = c.Count()
	return b
}

func loadFleet(p *page) (any, error) {
	campaigns, err := get[api.HubPage[api.Campaign]](p, "/v1/campaigns", "limit=100")
	return slices.DeleteFunc(campaigns.Items, func(c api.Campaign) bool { return c.Closed }), err
}

func loadMachines(p *page) (any, error) {
	return get[api.HubPage[api.WaitingMachine]](p, "/v1/machines", "after")
}

func loadSites(p *page) (any, error) {
	return get[api.HubPage[api.FleetSite]](p, "/v1/sites", "select", "after")
}

func loadSite(p *page) (any, error) {
	site, err := get[api.FleetSite](p, "/v1/sites/"+p.name())
	if err != nil {
		return nil, err
	}
	alarms, err := get[api.HubPage[api.FleetAlarm]](p, "/v1/alarms", "select=name="+site.Name, "all=true", "limit=100")
	own := slices.DeleteFunc(alarms.Items, func(a api.FleetAlarm) bool { return a.Site != site.Name })
	return map[string]any{"Site": site, "Alarms": own}, err
}

func loadAlarms(p *page) (any, error) {
	status, err := get[api.FleetStatus](p, "/v1/status", "select")
	alarms, other := get[api.HubPage[api.FleetAlarm]](p, "/v1/alarms", "select", "kind", "all", "after")
	return map[string]any{"Kinds": status.Kinds, "Alarms": alarms.Items, "Next": alarms.Next, "Found": alarms.Found},
		cmp.Or(err, other)
}

func loadCampaigns(p *page) (any, error) {
	return get[api.HubPage[api.Campaign]](p, "/v1/campaigns", "after")
}

func loadCampaign(p *page) (any, error) {
	c, err := get[api.Campaign](p, "/v1/campaigns/"+p.name())
	if err != nil {
		return nil, err
	}
	if p.Title == p.request.PathValue("name") {
		p.Title = "Campaign " + c.ID
	}
	sites, err := get[api.HubPage[api.CampaignSite]](p, "/v1/campaigns/"+c.ID+"/sites", "state", "after")
	return map[string]any{"Campaign": c, "Sites": sites.Items, "Next": sites.Next, "Found": sites.Found}, err
}

func loadPlan(p *page) (any, error) {
	var plan api.Campaign
	request := campaignRequest(p)
	request.DryRun = true
	err := p.post("/v1/campaigns", request, &plan)
	return plan, err
}

func campaignRequest(p *page) api.CampaignRequest {
	return api.CampaignRequest{Version: images.Version(p.Query("version")), Select: p.Query("select")}
}

func loadReleases(p *page) (any, error) {
	releases, err := get[api.HubPage[api.HubRelease]](p, "/v1/releases", "after")
	out := map[string]any{"Releases": releases.Items, "Next": releases.Next, "Found": releases.Found}
	if err == nil && p.Query("q") != "" {
		out["Search"], err = get[api.PackageSearch](p, "/v1/packages", "q")
	}
	return out, err
}

func loadAudit(p *page) (any, error) { return get[api.HubPage[api.Record]](p, "/v1/audit", "after") }

// actions returns the buttons by their paths. Each returns the page to show next.
func actions() map[string]func(*page) (string, error) {
	steer := func(verb string) func(*page) (string, error) {
		return func(p *page) (string, error) {
			sites := api.SiteNames{Sites: []string{p.Query("site")}} // only skip reads it
			return "/campaigns/" + p.name(), p.post("/v1/campaigns/"+p.name()+"/"+verb, sites, nil)
		}
	}
	mark := func(verb string, lasts time.Duration) func(*page) (string, error) {
		return func(p *page) (string, error) {
			var alarm api.FleetAlarm
			err := p.post("/v1/alarms/"+p.name()+"/"+verb, api.Annotation{Until: p.Now.Add(lasts)}, &alarm)
			if from, bad := url.Parse(p.Query("from")); bad == nil && from.Path == "/alarms" {
				return "/alarms?" + from.Query().Encode(), err
			}
			if alarm.Site == "" {
				return "/alarms", err
			}
			return "/sites/" + url.PathEscape(alarm.Site), err
		}
	}
	return map[string]func(*page) (string, error){
		"/campaigns/{name}/pause": steer("pause"), "/campaigns/{name}/resume": steer("resume"),
		"/campaigns/{name}/abort": steer("abort"), "/campaigns/{name}/skip": steer("skip"),
		"/alarms/{name}/acknowledge": mark("acknowledge", 0), "/alarms/{name}/shelve": mark("shelve", 24*time.Hour),
		"/alarms/{name}/unshelve": mark("shelve", -time.Second),
		"/start": func(p *page) (string, error) {
			var c api.Campaign
			err := p.post("/v1/campaigns", campaignRequest(p), &c)
			return "/campaigns/" + c.ID, err
		},
		"/sites/{name}/labels": func(p *page) (string, error) {
			change := api.LabelChange{Remove: []string{p.Query("remove")}}
			if label := strings.TrimSpace(p.Query("label")); label != "" {
				key, value, _ := strings.Cut(label, "=")
				change.Set = map[string]string{key: cmp.Or(value, "true")}
			}
			return "/sites/" + p.name(), p.post("/v1/sites/"+p.name()+"/labels", change, nil)
		},
	}
}
