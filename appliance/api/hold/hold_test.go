package hold

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
)

func host(id string, components ...string) *api.Host {
	h := &api.Host{
		ID: id, Name: "name-of-" + id, Phase: api.InService, Personality: "worker",
		HostStatus: api.HostStatus{Availability: api.Available},
	}
	for _, name := range components {
		h.Components = append(h.Components, api.Component{Name: name, State: api.Ready})
	}
	return h
}

func alarm(kind, entity string, severity api.Severity) *api.Alarm {
	return &api.Alarm{
		Condition: api.Condition{Kind: kind, Entity: entity, Severity: severity, Text: "it is so"}, State: api.Active,
	}
}

// TestSingleHost: whatever is wrong, the only host of a site can install the release that may fix it, unless it could
// install none, or would not come back. The same is so where every host has the same fault.
func TestSingleHost(t *testing.T) {
	cannot := []string{
		"host-offline", "host-restart-late", "filesystem-read-only", "boot-entry-lost", "boot-measurement-changed",
		"ups-on-battery", "ups-recovering",
	}
	for _, kind := range catalogue.All() {
		for _, hosts := range [][]*api.Host{{host("a", "ceph")}, {host("a", "ceph"), host("b", "ceph")}} {
			if len(hosts) > 1 && !strings.HasPrefix(kind.Entity, "host") {
				continue // the fault is that of all hosts together
			}
			var alarms []*api.Alarm
			for _, h := range hosts {
				h.Personality = "all-in-one"
				entity := strings.Replace(kind.Entity, "host", "host/"+h.ID, 1)
				alarms = append(alarms, alarm(kind.ID, entity, api.Critical))
			}
			stopped := slices.ContainsFunc(hosts, func(h *api.Host) bool {
				return Of(alarms, hosts, nil).On(h).Stops()
			})
			if want := slices.Contains(cannot, kind.ID) ||
				len(hosts) > 1 && kind.Holds.SiteWide(); stopped != want {
				t.Errorf("%s keeps a site of %d hosts from updates: %v, want %v", kind.ID, len(hosts), stopped, want)
			}
			if Of(alarms, hosts, []string{kind.ID}).On(hosts[0]) != nil {
				t.Errorf("%s holds back who goes on despite it", kind.ID)
			}
		}
	}
}

// TestOn holds which hosts an alarm holds back on a site of several.
func TestOn(t *testing.T) {
	a := host("a", "ceph")
	b := host("b", "ceph")
	c := host("c")
	w := host("w")
	c.Personality = "controller"
	w.Phase = api.Installing
	hosts := []*api.Host{a, b, c, w}
	failed := host("a", "ceph")
	failed.Components[0].State = api.Failed
	pending := func(a *api.Alarm) *api.Alarm { a.State = api.Pending; return a }
	gone := func(a *api.Alarm) *api.Alarm { a.QuietSince = time.Now(); return a }
	aside := func(a *api.Alarm) *api.Alarm {
		a.Shelved = &api.Annotation{}
		a.Acknowledged = &api.Annotation{}
		return a
	}
	for _, test := range []struct {
		name  string
		alarm *api.Alarm
		host  *api.Host
		want  catalogue.Hold
	}{
		{"a weak disk", alarm("disk-failing", "host/a/disk/x", api.Major), a, catalogue.HoldLast},
		{"that of another host", alarm("disk-failing", "host/b/disk/x", api.Major), a, ""},
		{"a weak disk, just now", pending(alarm("disk-failing", "host/a/disk/x", api.Major)), a, ""},
		{"copies are missing", alarm("ceph-copies-missing", "ceph", api.Major), a, catalogue.HoldAll},
		{
			"copies are missing, just now", pending(alarm("ceph-copies-missing", "ceph", api.Major)), a,
			catalogue.HoldAll,
		},
		{"somebody works on it", aside(alarm("ceph-copies-missing", "ceph", api.Major)), a, catalogue.HoldAll},
		{"copies are there again", gone(alarm("ceph-copies-missing", "ceph", api.Major)), a, ""},
		{"the host has none", alarm("ceph-copies-missing", "ceph", api.Major), c, ""},
		{"its storage does not run", alarm("ceph-copies-missing", "ceph", api.Major), failed, ""},
		{"not severe enough", alarm("ceph-full", "ceph", api.Major), a, ""},
		{"severe enough", alarm("ceph-full", "ceph", api.Critical), a, catalogue.HoldAll},
		{"the only controller", alarm("quorum-at-risk", "site", api.Major), c, ""},
		{"a failed start", alarm("service-group-start-failed", "site/service/x", api.Minor), a, catalogue.HoldUpdates},
		{"a paused update", alarm("update-paused", "update/1", api.Major), a, ""},
		{"a kind of a later release", alarm("disk-sad", "host/a/disk/x", api.Major), a, ""},
	} {
		var got catalogue.Hold
		if held := Of([]*api.Alarm{test.alarm}, hosts, nil).On(test.host); held != nil {
			got = held.Scope
		}
		if got != test.want {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
	both := []*api.Alarm{alarm("disk-failing", "host/a/disk/x", api.Major), alarm("ceph-damaged", "ceph", api.Major)}
	if held := Of(both, hosts, nil).On(a); held == nil || held.Scope != catalogue.HoldAll {
		t.Errorf("the weaker alarm counts: %v", held)
	}
}

func ExampleHolds_On() {
	a := &api.Host{ID: "3f2a", Name: "worker-0"}
	alarms := []*api.Alarm{{State: api.Active, Condition: api.Condition{
		Kind: "disk-failing", Entity: "host/3f2a/disk/S6X", Severity: api.Major,
		Text: "worker-0: it has 4 % of its spare blocks left", Next: "roost site backup FILE",
	}}}
	held := Of(alarms, []*api.Host{a}, nil).On(a)
	fmt.Println(held.Stops(), held)
	// Output: false disk-failing on worker-0/disk/S6X: it has 4 % of its spare blocks left; see roost site backup FILE
}

// TestOnIgnoresOtherHosts checks that the cost of one host does not grow with the alarms of the others.
func TestOnIgnoresOtherHosts(t *testing.T) {
	hosts := []*api.Host{host("a"), host("b")}
	var alarms []*api.Alarm
	for i := range 1000 {
		alarms = append(alarms, alarm("disk-failing", fmt.Sprint("host/b/disk/", i), api.Major))
	}
	holds := Of(alarms, hosts, nil)
	if n := len(holds.siteWide) + len(holds.own); n != 1 {
		t.Errorf("%d holds are kept, want the strongest of one host", n)
	}
	if held := holds.On(hosts[1]); held == nil || held.Where != "name-of-b/disk/0" || holds.On(hosts[0]) != nil {
		t.Errorf("host b has the hold %v, want its first alarm", held)
	}
}
