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
			h.Availability = api.Offline
			h.Reason = "shut down by ann"
			h.Restart = &api.Restart{Off: true}
			h.Components = []api.Component{{Name: "ceph", State: api.Failed}}
		}, []api.Finding{{Kind: "host", Name: "w1", Problem: "shut down by ann", Next: "roost host power w1 on"}}},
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
			{Kind: "release", Name: "2.0", Problem: "panic", Next: "roost host clear w1 allows a retry"},
		}},
		"only a reason": {func(h *api.Host) {
			h.Availability = api.Failed
			h.Reason = "health gate x failed"
		},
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
		if got := Health(h, nil).Findings; !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", name, got, test.want)
		}
	}
}

func TestHealthListsAlarms(t *testing.T) {
	h := joined()
	h.Name = "w1"
	h.Findings = []api.Finding{{Kind: "gate", Name: "network", Problem: "no route"}}
	alarm := func(kind, part string, severity api.Severity, state api.State) *api.Alarm {
		return &api.Alarm{ID: "id-" + kind, State: state, Condition: api.Condition{
			Kind: kind, Entity: "host/" + h.ID + part, Severity: severity, Text: "w1: bad",
		}}
	}
	got := Health(h, []*api.Alarm{
		alarm("custom", "/person/leak", api.Minor, api.Active), alarm("cpu-busy", "", api.Minor, api.Cleared),
		alarm("host-unhealthy", "", api.Major, api.Pending),
		alarm("disk-failing", "/disk/S6", api.Critical, api.Active),
	}).Findings
	want := []api.Finding{
		{
			Kind: "disk", Name: "S6", Problem: "disk-failing: bad", Next: "roost alarm explain disk-failing",
			Alarm: "id-disk-failing", Severity: api.Critical,
		},
		{
			Kind: "gate", Name: "network", Problem: "no route (alarm pending)",
			Next: "roost host logs w1 --priority warning", Alarm: "id-host-unhealthy", Severity: api.Major,
		},
		{
			Kind: "host", Name: "w1", Problem: "leak: bad", Next: "roost alarm explain custom", Alarm: "id-custom",
			Severity: api.Minor,
		},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestHealthNamesDiskByPath(t *testing.T) {
	h := joined()
	problem := "disk sda (S6): it does not answer"
	h.Findings = []api.Finding{{Kind: api.DiskFinding, Name: "/dev/sda", Problem: problem}}
	c := api.Condition{Kind: "disk-errors", Entity: "host/" + h.ID + "/disk/S6", Text: h.Name + ": " + problem}
	got := Health(h, []*api.Alarm{{State: api.Active, Condition: c}}).Findings
	if len(got) != 1 || got[0].Name != "/dev/sda" {
		t.Errorf("the findings are %+v", got)
	}
}

func TestHealthOfPoweredOffHost(t *testing.T) {
	h := joined()
	a := &api.Alarm{State: api.Active}
	h.Availability = api.Offline
	a.Kind = "host-offline"
	a.Text = "it is powered off"
	a.CustomRemedy = "Power it on."
	a.Next = "roost host power w1 on"
	if got := Health(h, []*api.Alarm{a}).Findings; len(got) != 1 || got[0].Problem != a.Text || got[0].Next != a.Next {
		t.Errorf("got %+v", got)
	}
}
