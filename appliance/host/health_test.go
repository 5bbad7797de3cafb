package host

import (
	"reflect"
	"testing"

	"roost/appliance/api"
)

func TestHealth(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*api.Host)
		want   []api.Finding
	}{
		"well": {func(*api.Host) {}, []api.Finding{}},
		"off": {func(h *api.Host) {
			h.Availability, h.Reason, h.Restart = api.Offline, "shut down by ann", &api.Restart{Off: true}
			h.Components = []api.Component{{Name: "ceph", State: api.Failed}}
		}, []api.Finding{{Kind: "host", Name: "w1", Problem: "shut down by ann", Next: "switch it on"}}},
		"several": {func(h *api.Host) {
			h.Components = []api.Component{
				{Name: "ceph", State: api.Ready},
				{Name: "openstack-compute", State: api.Failed, Step: "keys", Reason: "no key"},
			}
			h.Findings = []api.Finding{
				{Kind: "gate", Name: "openstack-compute", Problem: "it failed"},
				{Kind: "gate", Name: "network", Problem: "no route"},
				{Kind: "unit", Name: "x.service", Problem: "it failed"},
				{Kind: "disk", Name: "/dev/sda2", Problem: "3 errors"},
			}
			h.Software.Failures = []api.Failure{{Version: "2.0", Reason: "panic"}}
		}, []api.Finding{
			{
				Kind: "component", Name: "openstack-compute", Problem: "failed at step keys: no key",
				Next: "roost host logs w1 --component openstack",
			},
			{Kind: "gate", Name: "network", Problem: "no route", Next: "roost host logs w1 --priority warning"},
			{Kind: "unit", Name: "x.service", Problem: "it failed", Next: "roost host logs w1 --unit x.service"},
			{
				Kind: "disk", Name: "/dev/sda2", Problem: "3 errors",
				Next: "roost host logs w1 --component kernel --priority warning",
			},
			{Kind: "release", Name: "2.0", Problem: "panic", Next: "roost host clear w1 lets it be tried again"},
		}},
		"an earlier release": {func(h *api.Host) { h.Availability, h.Reason = api.Failed, "health gate x failed" },
			[]api.Finding{
				{
					Kind: "host", Name: "w1", Problem: "health gate x failed",
					Next: "roost host logs w1 --priority warning",
				},
			}},
	} {
		h := joined()
		h.Name = "w1"
		test.change(h)
		if got := Health(h).Findings; !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", name, got, test.want)
		}
	}
}
