package pages

import (
	"cmp"
	"fmt"
	"html/template"
	"strings"
	"time"

	"roost/appliance/api"
)

type badge struct{ Class, Icon, Word string }

// stateBadge returns the badge for the state of a site, a host, an application, a campaign or a site in a campaign.
func stateBadge(state any) badge {
	var word string
	switch s := state.(type) {
	case api.State:
		word = string(s)
	case api.TaskState:
		word = string(s)
	case api.ApplicationState:
		word = string(s)
	case string:
		word = s
	}
	switch word {
	case "connected", "done", "available", "ready":
		return badge{"good", "circle-check", word}
	case "running", "staging", "updating", "soaking", "installing", "rolling-back", "restoring", "removing":
		return badge{"busy", "circle-play", word}
	case "silent":
		return badge{"major", "circle-question-mark", word}
	case api.SiteNoQuorum:
		return badge{"critical", "octagon-alert", word}
	case "stopped", "failed", "lost", "degraded", "unready":
		return badge{"major", "triangle-alert", word}
	case "rolled-back", "unlisted":
		return badge{"minor", "triangle-alert", word}
	case "paused":
		return badge{"quiet", "circle-pause", word}
	}
	return badge{"quiet", "circle-dashed", word}
}

// countedBadge returns the badge for a number of sites at which an application has a state.
func countedBadge(n int, state api.ApplicationState) badge {
	b := stateBadge(state)
	b.Word = fmt.Sprint(n, " ", b.Word)
	return b
}

// maxNames is the number of sites that a list names before it links to the rest.
const maxNames = 10

func ownFuncs() template.FuncMap {
	return template.FuncMap{
		"state":      stateBadge,
		"severities": func() []api.Severity { return []api.Severity{api.Critical, api.Major, api.Minor, api.Warning} },
		"word":       func(s api.Severity) string { return string(s) },
		"states":     taskStates,
		"some":       func(names []string) []string { return names[:min(len(names), maxNames)] },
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
		"accepts":    func(c api.Campaign) bool { return c.NeedsAcceptance() },
		"alarmsOf":   alarmsLink,
		"sum":        sum[api.TaskState],
		"sites":      sum[string],
		"verdict":    verdict,
		"conditions": api.ApplicationConditions,
		"counted":    countedBadge,
		"siteStates": func() []string {
			return []string{
				api.SiteConnected, api.SiteNoQuorum, api.SiteSilent, api.SiteOffline, api.SiteCalling, api.SitePlanned,
			}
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
	case s.Active[api.Critical] > 0 || s.Sites[api.SiteNoQuorum] > 0:
		return badge{"critical", "octagon-alert", "The fleet needs attention now"}
	case s.Urgent > 0:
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

// actions returns the buttons by their paths. Each returns the page to show next.
func actions() map[string]func(*page) (string, error) {
	steer := func(verb string, in any) func(*page) (string, error) {
		return func(p *page) (string, error) {
			path, err := p.campaignPath()
			if err != nil {
				return "", err
			}
			return path, p.post("/v1"+path+"/"+verb, in, nil)
		}
	}
	return map[string]func(*page) (string, error){
		"/campaigns/{name}/pause":  steer("pause", nil),
		"/campaigns/{name}/resume": steer("resume", nil),
		"/campaigns/{name}/accept": steer("resume", api.CampaignResumption{AcceptFailures: true}),
		"/campaigns/{name}/abort":  steer("abort", nil),
		"/campaigns/{name}/skip": func(p *page) (string, error) {
			return steer("skip", api.SiteNames{Sites: []string{p.Query("site")}})(p)
		},
		"/alarms/{name}/acknowledge": ifUnchanged(mark("acknowledge")),
		"/alarms/{name}/shelve":      ifUnchanged(mark("shelve")),
		"/alarms/{name}/unshelve":    mark("unshelve"),
		"/start":                     startCampaign,
		"/sessions/{name}/end":       endSession,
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
