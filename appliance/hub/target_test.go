package hub_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/hubtest"
)

func (f *fixture) awaitStep(s *hubtest.Site, state api.TaskState) {
	f.t.Helper()
	await(f.t, s.Name+" "+string(state), func() ([]api.CampaignSite, bool) {
		steps := get[api.HubPage[api.CampaignSite]](f, "/v1/campaigns/latest/sites?state="+string(state)).Items
		return steps, slices.ContainsFunc(steps, func(step api.CampaignSite) bool { return step.Name == s.Name })
	})
}

// TestDeselected freezes a site that waits for its window, and thaws it later. An outage deselects no site.
func TestDeselected(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	sites := f.sites("shops", 3)
	f.canary(sites[0])
	frozen := sites[1]
	silent := sites[2]
	for _, s := range sites[1:] {
		s.With(func(s *hubtest.State) { s.Closed = true })
	}
	f.push("2.0")
	f.roost("campaign start 2.0 --select !frozen,state=connected --soak 1s --waves 100")
	f.awaitStep(frozen, api.TaskStaged)
	silent.Stop()
	f.roost("fleet label shops-1 frozen=true")
	frozen.With(func(s *hubtest.State) { s.Closed = false })
	f.awaitState(api.Done)
	f.roost("campaign status --sites", "it no longer matches the selector", "it is silent")
	if n := len(frozen.State().Updates); n > 0 {
		t.Fatalf("the frozen site had %d updates", n)
	}
	f.roost("fleet label shops-1 frozen-")
	f.awaitStep(frozen, api.TaskDone)

	write(t, "fleet.yaml", "ntp: [a.example]\n")
	f.roost("fleet apply . --yes --select !frozen --soak 1s --waves 100 --wait")
	f.roost("fleet label shops-2 frozen=true")
	f.awaitStep(silent, api.TaskSkipped)
}

func (f *fixture) awaitNoAlarm(kind string) {
	f.t.Helper()
	await(f.t, "end of "+kind, func() ([]api.FleetAlarm, bool) { all := f.alarms(kind); return all, len(all) == 0 })
}

// TestBehind returns a site to the old release after its campaign, follows the alarm's remedy, and pauses the target.
func TestBehind(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.sites("shops", 1)[0]
	f.push("2.0")
	f.update("2.0")
	first := f.awaitState(api.Done)
	site.With(func(s *hubtest.State) { s.Running = f.first })
	if a := f.awaitAlarm("site-behind"); a.Site != site.Name || !strings.Contains(a.Text, "2.0 of campaign "+first.ID) {
		t.Errorf("got %+v", a)
	}
	f.post("/v1/campaigns", api.CampaignRequest{
		Version: "2.0", Select: "name=shops-0", CampaignOptions: api.CampaignOptions{SoakSeconds: 1},
	})
	f.awaitState(api.Done)
	f.awaitNoAlarm("site-behind")

	f.post("/v1/campaigns/"+first.ID+"/pause", nil)
	f.ahead.Add(int64(24 * time.Hour))
	if a := f.awaitAlarm("campaign-paused"); a.Raised.Before(first.Changed.Add(24 * time.Hour)) {
		t.Errorf("got %+v", a)
	}
	f.post("/v1/campaigns/"+first.ID+"/resume", nil)
	f.awaitNoAlarm("campaign-paused")
}
