package hub_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubtest"
	"roost/appliance/spec"
)

func hasDNS(c *spec.SiteConfig) bool { return len(c.DNS) > 0 }

// TestOrderTakenBack restores the configuration during the trial of an order that cuts the uplink.
func TestOrderTakenBack(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	f.Timing.Deadline = time.Hour
	site := f.site("shop", "shops")
	site.With(func(s *hubtest.State) { s.Blocked = hasDNS })
	site.Start()
	f.awaitSites("state=connected", 1)
	f.post("/v1/campaigns", api.CampaignRequest{
		Orders:          []api.SignedDocument{f.order(f.Admin, site, 1, `{"dns":["192.0.2.1"]}`)},
		CampaignOptions: api.CampaignOptions{SoakSeconds: 1},
	})
	await(t, "the order's revision", func() (int, bool) { n := len(site.State().Configs); return n, n == 2 })
	site.With(func(s *hubtest.State) { s.Configs = append(s.Configs, s.Configs[0]); s.Configs[2].Revision = 3 })
	c := f.awaitCampaign("over", func(c *api.Campaign) bool { return c.State != api.Running })
	if c.State != api.Stopped || !strings.Contains(c.Reason, "changed dns during the trial") {
		t.Errorf("%s: %s", c.State, c.Reason)
	}
}

// TestOrderOfSilentSite: a plan sees the order that waits for a site, and a later one replaces it for good.
func TestOrderOfSilentSite(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	canary := f.sites("shops", 1)[0]
	silent := f.site("silent", "shops")
	silent.Start()
	f.awaitSites("state=connected", 2)
	silent.Stop()
	f.awaitSites("state=connected", 1)
	start := func(orders ...api.SignedDocument) {
		options := api.CampaignOptions{SoakSeconds: 1, Waves: []int{100}}
		f.post("/v1/campaigns", api.CampaignRequest{Orders: orders, CampaignOptions: options})
	}
	waiting := f.order(f.Admin, silent, 1, `{"ntp":["bad.example"]}`)
	start(f.order(f.Admin, canary, 1, `{"ntp":["bad.example"]}`), waiting)
	first := f.awaitCampaign("done", func(c *api.Campaign) bool { return c.State == api.Done })
	planned := func() *api.SignedDocument {
		listed := get[api.HubPage[api.FleetSite]](f, "/v1/sites?documents=true&select=name%3Dsilent")
		return listed.Items[0].Documents.Order
	}
	if !charter.Same(planned(), &waiting) {
		t.Error("the list does not have the order that waits")
	}
	later := f.order(f.Admin, silent, 2, `{}`)
	start(later)
	await(t, "end of the first campaign", func() (api.Campaign, bool) {
		c := get[api.Campaign](f, "/v1/campaigns/"+first.ID)
		return c, c.Closed
	})
	if !charter.Same(planned(), &later) {
		t.Error("the list does not have the order of the running campaign")
	}
	f.post("/v1/campaigns/latest/abort", nil)
	if planned() != nil {
		t.Error("the order of an aborted campaign counts as delivered")
	}
}

// TestOrderIsSentOnce: a call changes the desired state, and only a site of release 0.4 gets its order again.
func TestOrderIsSentOnce(t *testing.T) {
	t.Parallel()
	for query, repeated := range map[string]bool{"": true, "?keepsOrder=true": false} {
		f := startHub(t, "")
		site := f.site("shop", "shops")
		own := f.asSite(site)
		report := api.FleetReport{Allow: api.HubPermissions()}
		check(t, own.Do(t.Context(), http.MethodPut, "/v1/link/report", report, nil))
		states := json.NewDecoder(must(own.Stream(t.Context(), http.MethodGet, "/v1/link/desired"+query, nil)))
		f.post("/v1/campaigns", api.CampaignRequest{Orders: []api.SignedDocument{f.order(f.Admin, site, 1, `{}`)}})
		var first, next api.Desired
		for first.Configure == nil {
			check(t, states.Decode(&first))
		}
		go f.admin.Call(t.Context(), "/v1/sites/shop/calls?target=api") // it fails when the test ends
		for len(next.Calls) == 0 {
			check(t, states.Decode(&next))
		}
		if first.Configure.Order == nil || (next.Configure.Order != nil) != repeated {
			t.Errorf("with %q: got the tasks %+v and %+v", query, first.Configure, next.Configure)
		}
	}
}

// TestForgedOrderOfSite: a stolen controller cannot plant an order, on which the next plan would be based.
func TestForgedOrderOfSite(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	own := f.asSite(site)
	for _, test := range []struct {
		order api.SignedDocument
		kept  bool
	}{{f.order(f.HubKey, site, 2, `{}`), false}, {f.order(f.Admin, site, 1, `{}`), true}} {
		check(t, own.Do(t.Context(), http.MethodPut, "/v1/link/documents", api.FleetDocuments{Order: &test.order}, nil))
		if kept := get[api.FleetSite](f, "/v1/sites/shop").Documents.Order != nil; kept != test.kept {
			t.Errorf("the hub keeps the order: %v, want %v", kept, test.kept)
		}
	}
}
