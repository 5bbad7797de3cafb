package service

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site"
	"roost/appliance/manager/service/site/sitetest"
	"roost/appliance/spec"
)

// storageSite returns a site whose controller a and storage hosts b, c and d have 100 GB each, and store 50 GB with
// three copies on different hosts.
func storageSite() (*api.Placement, *facts) {
	f := &facts{Facts: &site.Facts{Active: "a", URL: "https://10.0.0.1:7443", Config: &spec.Config{}}}
	f.Config.Ceph = &spec.Ceph{}
	for i, name := range []string{"a", "b", "c", "d"} {
		h := &api.Host{ID: name, Name: name, Phase: api.InService, Personality: "storage"}
		h.Addresses = []string{fmt.Sprint("10.0.0.", i+1)}
		h.Data = &api.DataStatus{OSDs: 1, Capacity: 100e9}
		f.Hosts = append(f.Hosts, h)
	}
	a := f.Hosts[0]
	a.Personality = "controller"
	a.Monitor = &api.MonitorStatus{Exists: true, InQuorum: true}
	a.Data.FailureDomain = "host"
	a.Data.Replicas = 3
	a.Data.ReplicasPerHost = 1
	a.Data.Stored = 50e9
	a.Data.Hosts = []string{"a", "b", "c", "d"}
	p := api.FirstPlacement("a", "a", []string{f.URL})
	p.Revision = 1
	return p, f
}

func TestBlockers(t *testing.T) {
	off := func(f *facts, ids ...string) {
		for _, id := range ids {
			f.Host(id).Availability = api.Offline
		}
	}
	byDisk := func(f *facts) { off(f, "d"); f.Hosts[0].Data.ReplicasPerHost = 3 }
	drain := api.ForgetRequest{Drain: true}
	plain := api.ForgetRequest{}
	keep := api.ForgetRequest{KeepDisks: true}
	for name, test := range map[string]struct {
		host    string
		request api.ForgetRequest
		change  func(*facts)
		want    string
	}{
		"drain":               {"d", drain, func(*facts) {}, ""},
		"drain, too few":      {"d", drain, func(f *facts) { f.Hosts[2].Data = nil }, "set copies: 2"},
		"drain, another one":  {"d", drain, func(f *facts) { f.Hosts[2].Lock = &api.Lock{Forget: true} }, "copies: 2"},
		"drain, too small":    {"d", drain, func(f *facts) { f.Hosts[2].Data.Capacity = 50e9 }, "80 % full"},
		"drain, dead":         {"d", drain, func(f *facts) { off(f, "d") }, "without --drain"},
		"dead":                {"d", plain, func(f *facts) { off(f, "d") }, ""},
		"alive":               {"d", plain, func(*facts) {}, "--drain moves the data"},
		"three dead":          {"d", plain, func(f *facts) { off(f, "b", "c", "d") }, "last copies"},
		"copies by disk":      {"d", plain, byDisk, "last copies"},
		"state unknown":       {"d", plain, func(f *facts) { off(f, "a", "d") }, "last copies"},
		"reinstall":           {"d", keep, func(f *facts) { off(f, "b", "c", "d") }, ""},
		"only monitor":        {"a", keep, func(*facts) {}, "roost ceph rebuild"},
		"OpenStack":           {"a", drain, func(f *facts) { f.Config.OpenStack = &spec.OpenStack{} }, "cannot move"},
		"without a component": {"a", plain, func(f *facts) { f.Config.Ceph = nil }, ""},
	} {
		p, f := storageSite()
		test.change(f)
		got := api.Reasons(blockers(p, f, f.Host(test.host), &test.request))
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

// TestForgetLocalVolumes also covers a reinstallation, which keeps the disks of Ceph.
func TestForgetLocalVolumes(t *testing.T) {
	for _, request := range []api.ForgetRequest{{}, {Drain: true}, {KeepDisks: true}} {
		p, f := storageSite()
		f.Host("d").LocalVolumes = 2
		if !slices.ContainsFunc(blockers(p, f, f.Host("d"), &request), func(b api.Blocker) bool {
			return !b.Final && strings.Contains(b.Reason, "local volumes (2)")
		}) {
			t.Errorf("%+v loses local volumes without --force", request)
		}
	}
}

// TestForgetNeededMonitor has a monitor fail on a host that still votes in the store.
func TestForgetNeededMonitor(t *testing.T) {
	s := sitetest.New(t, ceph.Step, "a", "b", "c")
	reasons := func(host string) string {
		return api.Reasons(blockers(s.Placement, &facts{Facts: s.Facts}, s.Facts.Host(host),
			&api.ForgetRequest{KeepDisks: true}))
	}
	if got := reasons("c"); got != "" {
		t.Errorf("with three monitors in the quorum: %s", got)
	}
	s.Facts.Host("b").Monitor.InQuorum = false
	if needed, failed := reasons("c"), reasons("b"); !strings.Contains(needed, "no quorum") || failed != "" {
		t.Errorf("got %q for a needed monitor, and %q for the failed one", needed, failed)
	}
}

func converge(p *api.Placement, f *facts, steps ...func(*api.Placement, *facts) string) {
	for slices.ContainsFunc(steps, func(next func(*api.Placement, *facts) string) bool { return next(p, f) != "" }) {
	}
}

// TestSuccessor approves a host with the name and the address of one whose removal has only begun.
func TestSuccessor(t *testing.T) {
	p, f := storageSite()
	depart(p, api.Departure{Host: "old", Name: "d", Addresses: []string{"10.0.0.4", "10.1.0.4"}})
	converge(p, f, stepDepartures)
	if d := p.Removing("d"); d == nil || d.Replaced || !slices.Equal(d.Addresses, []string{"10.1.0.4"}) {
		t.Fatalf("departures %+v", p.Departures)
	}
	f.Hosts[0].Data.Blocklisted = []string{"old"}
	converge(p, f, stepDepartures)
	if operations(p, f)[0].Step != "purging its OSDs" {
		t.Fatalf("operations %+v", operations(p, f))
	}
	f.Hosts[0].Data.Removed = []string{"old"}
	stepDepartures(p, f)
	if d := p.Departure("old"); d.State != api.Removed || !d.Replaced {
		t.Errorf("the successor's node and OSDs are not safe: %+v", d)
	}
}

func TestDeparturesAreBounded(t *testing.T) {
	p, f := storageSite()
	f.Config.Ceph = nil
	for i := range 100 {
		depart(p, api.Departure{Host: fmt.Sprint(i), Name: fmt.Sprint("w", i)})
	}
	converge(p, f, stepDepartures)
	if len(p.Departures) != maxRemoved || p.Departure("99") == nil {
		t.Errorf("departures %+v", p.Departures)
	}
}

// TestDrainOfMissingHost shows that a restore, which can remove a host's record, purges no OSDs.
func TestDrainOfMissingHost(t *testing.T) {
	p, f := storageSite()
	f.Hosts[3].Lock = &api.Lock{Forget: true}
	converge(p, f, stepDepartures)
	f.Hosts = f.Hosts[:3]
	converge(p, f, stepDepartures)
	if len(p.Departures) > 0 {
		t.Errorf("departures %+v", p.Departures)
	}
}

// TestFirstControllerIsReplaced lets a release without placements replace the first controller.
func TestFirstControllerIsReplaced(t *testing.T) {
	for keys, founder := range map[bool]string{false: "new", true: ""} {
		p, f := storageSite()
		p.Founder = "a"
		f.CephKeys = keys
		f.Active = "new"
		f.URL = "https://10.0.0.9:7443"
		f.Hosts = []*api.Host{{ID: "new", Name: "new", Phase: api.InService, Personality: "controller"}}
		converge(p, f, describeStep)
		for _, role := range p.Roles() {
			if len(*role) != 1 || (*role)[0].Host != "new" || (*role)[0].Address != "10.0.0.9" {
				t.Errorf("a role has the instances %+v", *role)
			}
		}
		if p.Founder != founder || p.Clustered {
			t.Errorf("with keys %t: %+v", keys, p)
		}
	}
}

func TestOpenStackStays(t *testing.T) {
	p, f := storageSite()
	p.Clustered = true
	f.Active = "b"
	f.Config.OpenStack = &spec.OpenStack{}
	f.Hosts[1].Personality = "all-in-one"
	f.Hosts[1].Later = true
	f.Hosts = f.Hosts[1:]
	converge(p, f, stepOpenStack)
	if p.OpenStack.Has("b") {
		t.Error("another host starts an empty cloud")
	}
	f.Config.OpenStack = nil
	converge(p, f, stepOpenStack)
	f.Config.OpenStack = &spec.OpenStack{}
	converge(p, f, stepOpenStack)
	if !p.OpenStack.Has("b") {
		t.Errorf("a new cloud is placed on %+v", p.OpenStack)
	}
}

func BenchmarkStep(b *testing.B) {
	p, f := storageSite()
	for i := range 1000 {
		h := *f.Hosts[1]
		h.ID = fmt.Sprint(i)
		h.Name = fmt.Sprint("w", i)
		h.Addresses = []string{fmt.Sprintf("10.1.%d.%d", i/250, i%250)}
		f.Hosts = append(f.Hosts, &h)
	}
	for i := range maxRemoved {
		name := fmt.Sprint("old", i)
		p.Departures = append(p.Departures,
			api.Departure{Host: name, Name: name, State: api.Removed, Addresses: []string{"10.2.0.1"}})
	}
	converge(p, f, describeStep)
	for b.Loop() {
		step(p.Clone(), f)
	}
}
