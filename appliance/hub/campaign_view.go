package hub

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/campaign"
)

// visibleCampaigns returns the campaigns that a person may see, newest first.
func (h *Hub) visibleCampaigns(p *api.Person) (out []*run) {
	for _, r := range slices.Backward(h.campaigns) {
		if h.isVisible(p, r) {
			out = append(out, r)
		}
	}
	return out
}

// isVisible reports whether a person may change a campaign, or it includes one of their sites.
func (h *Hub) isVisible(p *api.Person, r *run) bool {
	if p.CoversAll(r.Groups) {
		return true
	}
	for i := range r.sites {
		if h.coversSite(p, r.sites[i].Site) {
			return true
		}
	}
	return false
}

func (h *Hub) coversSite(p *api.Person, id string) bool {
	s := h.sites[id]
	return s != nil && p.Covers(s.group)
}

// visibleSites returns the sites of a campaign that a person may see. They must not be modified.
func (h *Hub) visibleSites(p *api.Person, r *run) (out []api.CampaignSite) {
	if p.CoversAll(r.Groups) {
		return r.sites
	}
	for i := range r.sites {
		if h.coversSite(p, r.sites[i].Site) {
			out = append(out, r.sites[i])
		}
	}
	return out
}

// findCampaign returns the campaign in the path. For a change, latest is the newest one that the caller may change. If
// there is none, it is the newest visible one, so that the refusal can say whom to ask.
func (h *Hub) findCampaign(c *call) (*run, error) {
	id := c.request.PathValue("campaign")
	if id == "latest" && c.request.Method == http.MethodPost {
		for _, r := range slices.Backward(h.campaigns) {
			if c.person.CoversAll(r.Groups) {
				return r, nil
			}
		}
	}
	for _, r := range slices.Backward(h.campaigns) {
		if (r.ID == id || id == "latest") && h.isVisible(c.person, r) {
			return r, nil
		}
	}
	return nil, errNoCampaign(id)
}

func errNoCampaign(id string) error {
	return api.NotFound.Errorf("cannot find campaign %.30q; roost campaign list shows those of your groups", id)
}

// summarize returns a campaign as a person may see it.
func (h *Hub) summarize(p *api.Person, r *run) api.Campaign {
	if p.CoversAll(r.Groups) {
		return campaign.Summarize(r.Campaign, r.sites)
	}
	return campaign.Part(r.Campaign, h.visibleSites(p, r))
}

func (h *Hub) listCampaigns(c *call, _ *nothing) (*api.HubPage[api.Campaign], error) {
	return page(c, h.visibleCampaigns(c.person), func(r *run) api.Campaign { return h.summarize(c.person, r) })
}

func (h *Hub) showCampaign(c *call, _ *nothing) (api.Campaign, error) {
	r, err := h.findCampaign(c)
	if err != nil {
		return api.Campaign{}, err
	}
	return h.summarize(c.person, r), nil
}

// describePlan returns the sites of a campaign that has not started, with the recipes that each would get.
func (h *Hub) describePlan(releases []api.ReleaseRef, steps []api.CampaignSite) (out []api.PlannedSite) {
	for _, step := range steps {
		planned := api.PlannedSite{Name: step.Name, Wave: step.Wave}
		if step.State == api.TaskSkipped {
			planned.Skipped = step.Reason
		} else if report := h.sites[step.Site].Report; report != nil {
			for _, release := range report.Behind(releases) {
				planned.Recipes = append(planned.Recipes, release.Name)
			}
		}
		out = append(out, planned)
	}
	slices.SortFunc(out, func(a, b api.PlannedSite) int {
		return cmp.Or(a.Wave-b.Wave, strings.Compare(a.Name, b.Name))
	})
	return out
}

// listCampaignSites lists the sites that need attention first.
func (h *Hub) listCampaignSites(c *call, _ *nothing) (*api.HubPage[api.CampaignSite], error) {
	r, err := h.findCampaign(c)
	if err != nil {
		return nil, err
	}
	var sites []api.CampaignSite
	visible := h.visibleSites(c.person, r)
	wanted := api.TaskState(c.query("state"))
	for _, state := range []api.TaskState{
		api.TaskFailed, api.TaskLost, api.TaskUpdating, api.TaskSoaking, api.TaskStaging, api.TaskStaged,
		api.TaskWaiting, api.TaskSkipped, api.TaskDone,
	} {
		for i := range visible {
			if visible[i].State == state && cmp.Or(wanted, state) == state {
				sites = append(sites, visible[i])
			}
		}
	}
	return page(c, sites, func(s api.CampaignSite) api.CampaignSite {
		s.Reason = h.explain(r, &s)
		s.KnownAlarms = ""
		return s
	})
}

// explain returns why a site is in its state.
func (h *Hub) explain(r *run, s *api.CampaignSite) string {
	site := h.observe(r, s.Site)
	switch {
	case s.State == api.TaskLost && site.Connected && site.Task.Reason != "":
		return s.Reason + ": " + site.Task.Reason
	case s.State.Finished() || s.State == api.TaskLost:
		return s.Reason
	case !site.Connected:
		return "it is silent"
	case s.State == api.TaskSoaking:
		end := s.Since.Add(time.Duration(r.SoakSeconds) * time.Second)
		return "the soak ends at " + end.UTC().Format("2006-01-02 15:04 MST")
	case site.Elsewhere:
		return "it is in another campaign"
	case site.Task.ID == campaign.TaskID(&r.Campaign, s) && site.Task.Reason != "":
		return site.Task.Reason
	case site.Task.ID == campaign.TaskID(&r.Campaign, s) && site.Task.Copied > 0:
		return fmt.Sprintf("it has copied %d %% of its packages", site.Task.Copied)
	case s.State.Pending() && !campaign.Proceeds(&r.Campaign):
		return "the campaign is " + string(r.State)
	case s.State == api.TaskStaged && s.Wave > r.Wave:
		return "its wave has not begun"
	case s.State == api.TaskWaiting && r.Kind == api.CampaignUpdate:
		return cmp.Or(s.Reason, "other sites are downloading")
	}
	return s.Reason
}
