package command

import (
	"slices"
	"testing"

	"roost/appliance/api"
)

func TestShutdownBlockers(t *testing.T) {
	confirmation := api.Blocker{Reason: "all hosts power off"}
	update := api.Blocker{Reason: "an update is in progress"}
	impossible := api.Blocker{Reason: "no host is in service", Final: true}
	for _, c := range []struct{ planned, want []api.Blocker }{
		{[]api.Blocker{confirmation}, nil},
		{[]api.Blocker{update, confirmation}, []api.Blocker{update}},
		{[]api.Blocker{impossible}, []api.Blocker{impossible}},
	} {
		got := shutdownBlockers(&api.SiteShutdown{Blockers: c.planned})
		if !slices.EqualFunc(got, c.want, func(a, b api.Blocker) bool { return a.Reason == b.Reason }) {
			t.Errorf("%v: got %v", c.planned, got)
		}
	}
}
