package command

import (
	"testing"

	"roost/appliance/api"
)

func TestRebuildStep(t *testing.T) {
	host := func(state api.State, operations ...api.Operation) []api.Host {
		h := api.Host{Name: "a", Components: []api.Component{{Name: "ceph", State: state, Step: "OSDs"}}}
		h.Operations = operations
		return []api.Host{h, {Name: "witness"}}
	}
	offline := host(api.Ready)
	offline[0].Availability = api.Offline
	for _, test := range []struct {
		current bool
		hosts   []api.Host
		want    string
	}{
		{true, host(api.Ready), "waiting for the hosts"},
		{true, offline, "a is offline"},
		{true, host(api.Starting, api.Operation{Kind: "rebuild", Step: "read maps"}), "a: read maps"},
		{true, host(api.Failed, api.Operation{Kind: "rebuild", Step: "read maps", Blocker: "no disk"}), "a: no disk"},
		{false, host(api.Starting), "a: starting OSDs"},
		{false, host(api.Ready), ""},
	} {
		if got := rebuildStep(test.current, test.hosts); got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
