package hub_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/hub/hubtest"
	"roost/images"
)

// showcase returns a hub with n sites, at least 12, in the last wave of a campaign. Some sites have alarms, have failed
// or are silent. The first site is berlin-1, and has an alarm.
func showcase(t *testing.T, n int) (*fixture, []*hubtest.Site) {
	f := newFixture(t, "")
	if n > 50 { // the fixture's intervals would need several cores
		f.config.Interval = 300 * time.Millisecond
		f.Timing = fleet.Timing{Poll: 2 * time.Second, Redial: time.Second, Retry: 2 * time.Second}
	}
	f.start()
	f.first = f.push("2.1.0", "deb/debian libssl3 3.5.1-1 openssl 3.5.1-1")
	f.push("2.2.0", "deb/debian libssl3 3.5.4-1 openssl 3.5.4-1")
	cities := strings.Fields("berlin hamburg lyon porto gdansk turin bergen graz leeds ghent malmo bilbao")
	var sites []*hubtest.Site
	for i := range n {
		s := f.site(fmt.Sprint(cities[i%len(cities)], "-", i/len(cities)+1), []string{"shops", "shops", "depots"}[i%3])
		labels := map[string]string{"region": []string{"north", "south"}[i/2%2]}
		if i <= n/150 {
			labels["canary"] = "true"
		}
		f.post("/v1/sites/"+s.Name+"/labels", api.LabelChange{Set: labels})
		s.With(func(state *hubtest.State) {
			state.Closed = true
			state.Alarms = showcaseAlarms(i)
		})
		s.Start()
		sites = append(sites, s)
	}
	f.awaitSites("state=connected", n)
	options := api.CampaignOptions{LostSeconds: 4 * 3600} // longer than a step of the clock
	f.post("/v1/campaigns", api.CampaignRequest{Version: "2.2.0", CampaignOptions: options})
	f.rollOutPartly(sites)
	return f, sites
}

func showcaseAlarms(site int) []api.FleetAlarm {
	a := api.FleetAlarm{ID: "a1", Name: "controller-0", Raised: time.Now()}
	switch {
	case site%70 == 0:
		a.Kind = "disk-failing"
		a.Severity = api.Major
		a.Title = "Disk is failing"
		a.Name = "controller-0/disk/S6XNNS0T"
		a.Text = "4 % of its spare blocks are left, its limit is 10 %"
		a.Remedy = "Replace the disk"
	case site%40 == 1:
		a.Kind = "no-time"
		a.Severity = api.Minor
		a.Title = "No time server answers"
		a.Text = "10.0.0.5 has not answered for 5 h"
		a.Remedy = "Check the addresses of the time servers"
	default:
		return nil
	}
	return []api.FleetAlarm{a}
}

// elapse advances the hub's clock, which ends all links, and waits until n sites are back. The campaign is paused
// meanwhile, or it would move sites to other waves.
func (f *fixture) elapse(d time.Duration, n int) {
	f.post("/v1/campaigns/latest/pause", nil)
	f.ahead.Add(int64(d))
	now := f.config.Now()
	await(f.t, "new links", func() (int, bool) {
		back := slices.DeleteFunc(get[api.HubPage[api.FleetSite]](f, "/v1/sites").Items, func(s api.FleetSite) bool {
			return s.State != api.SiteConnected || s.LastSeen.Before(now.Add(-time.Minute))
		})
		return len(back), len(back) == n
	})
	f.post("/v1/campaigns/latest/resume", nil)
}

// rollOutPartly opens the windows of sites and advances the clock, until the last wave has sites in most states.
func (f *fixture) rollOutPartly(sites []*hubtest.Site) {
	c := f.awaitCampaign("staged", func(c *api.Campaign) bool { return c.Count(api.TaskStaged) == len(sites) })
	waves := make([][]*hubtest.Site, c.Last+1)
	for _, step := range get[api.HubPage[api.CampaignSite]](f, "/v1/campaigns/latest/sites").Items {
		i := slices.IndexFunc(sites, func(s *hubtest.Site) bool { return s.Name == step.Name })
		waves[step.Wave] = append(waves[step.Wave], sites[i])
	}
	begin := func(sites []*hubtest.Site, fault hubtest.Fault, want api.TaskState) {
		for _, s := range sites {
			s.With(func(state *hubtest.State) {
				state.Closed = false
				state.Faults = map[images.Version]hubtest.Fault{"2.2.0": fault}
			})
		}
		f.awaitCampaign(string(want), func(c *api.Campaign) bool { return c.Count(want) == len(sites) })
	}
	connected := len(sites)
	finish := func(sites []*hubtest.Site) {
		begin(sites, "", api.TaskSoaking)
		f.elapse(time.Hour, connected)
		f.awaitCampaign("soaked", func(c *api.Campaign) bool { return c.Count(api.TaskSoaking) == 0 })
	}
	for _, wave := range waves[:c.Last] {
		finish(wave)
	}
	f.awaitCampaign("in its last wave", func(c *api.Campaign) bool { return c.Wave == c.Last })
	rest := waves[c.Last]
	take := func(percent int) (part []*hubtest.Site) {
		n := max(1, len(waves[c.Last])*percent/100)
		part = rest[:n]
		rest = rest[n:]
		return part
	}
	silent := take(2)
	for _, s := range silent {
		s.Stop()
	}
	connected -= len(silent)
	finish(take(35))
	begin(take(1), hubtest.FailsGate, api.TaskFailed)
	begin(take(20), "", api.TaskSoaking)
	f.elapse(12*time.Minute, connected)
	begin(take(9), hubtest.Hangs, api.TaskUpdating)
	f.awaitAlarm("site-silent")
}

// stopAtCanary starts three sites, and a campaign for 2.0 that stops at the first. The others wait for their windows.
func (f *fixture) stopAtCanary() []*hubtest.Site {
	sites := f.sites("shops", 3)
	for i, s := range sites {
		s.With(func(state *hubtest.State) {
			state.Closed = i > 0
			state.Faults = map[images.Version]hubtest.Fault{"2.0": hubtest.FailsGate}
		})
	}
	f.canary(sites[0])
	f.push("2.0")
	f.update("2.0")
	f.awaitAlarm("campaign-stopped")
	sites[0].With(func(state *hubtest.State) { state.Closed = true })
	return sites
}
