package command

import (
	"testing"

	"roost/appliance/api"
)

func TestDescribeBlocker(t *testing.T) {
	campaign := &api.Campaign{Wave: 1}
	sites := []api.CampaignSite{
		{Name: "failed", Wave: 1, State: api.TaskFailed, Reason: "a host has rolled back"},
		{Name: "busy", Wave: 1, State: api.TaskUpdating},
		{Name: "later", Wave: 2, State: api.TaskStaged, Reason: "its wave has not begun"},
	}
	if got := describeBlocker(campaign, sites); got != "" {
		t.Errorf("without a blocked site: got %q", got)
	}
	sites = append(sites, api.CampaignSite{Name: "shop", Wave: 1, State: api.TaskStaged, Reason: "paused\x1b[2J"})
	if got, want := describeBlocker(campaign, sites), `; site shop: paused\x1b[2J`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
