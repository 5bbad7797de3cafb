package hub

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"roost/appliance/api"
)

func (h *Hub) applicationRoutes() []*route {
	return []*route{
		on(http.MethodGet, "/v1/applications", reader, "listApplications", h.listApplications).
			reads("select", "after", "limit"),
		on(http.MethodGet, "/v1/applications/{application}/sites", reader, "listSitesOfApplication",
			h.listApplicationSites).reads("select", "after", "limit"),
	}
}

// applications returns those in the site's last report.
func (s *site) applications() []api.FleetApplication {
	if s.Report == nil {
		return nil
	}
	return s.Report.Applications
}

// listApplications counts the sites for each application and running version.
func (h *Hub) listApplications(c *call, _ *nothing) (*api.HubPage[api.ApplicationCount], error) {
	sites, err := h.selected(c)
	if err != nil {
		return nil, err
	}
	type key struct {
		name    string
		running api.ApplicationVersion
	}
	counts := map[key]*api.ApplicationCount{}
	for _, s := range sites {
		for _, a := range s.applications() {
			k := key{name: a.Name}
			if a.Running != nil {
				k.running = *a.Running
			}
			if counts[k] == nil {
				counts[k] = &api.ApplicationCount{Name: a.Name, Running: a.Running}
				counts[k].States = map[api.ApplicationState]int{}
			}
			counts[k].Sites++
			counts[k].States[a.Condition()]++
			if s.link == nil {
				counts[k].Stale++
			}
		}
	}
	sorted := slices.SortedFunc(maps.Values(counts), func(a, b *api.ApplicationCount) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), b.Sites-a.Sites,
			strings.Compare(b.Running.String(), a.Running.String()))
	})
	return page(c, sorted, func(count *api.ApplicationCount) api.ApplicationCount { return *count })
}

// listApplicationSites lists the sites that need attention first.
func (h *Hub) listApplicationSites(c *call, _ *nothing) (*api.HubPage[api.SiteApplication], error) {
	sites, err := h.selected(c)
	if err != nil {
		return nil, err
	}
	name := c.request.PathValue("application")
	var found []api.SiteApplication
	for _, s := range sites {
		for _, a := range s.applications() {
			if a.Name == name {
				found = append(found, api.SiteApplication{Site: s.name, Stale: s.link == nil, FleetApplication: a})
			}
		}
	}
	order := api.ApplicationConditions()
	slices.SortStableFunc(found, func(a, b api.SiteApplication) int {
		return slices.Index(order, a.Condition()) - slices.Index(order, b.Condition())
	})
	return page(c, found, func(a api.SiteApplication) api.SiteApplication { return a })
}
