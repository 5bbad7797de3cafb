package fault

import (
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/images"
	"roost/test/scenario"
)

// TestConditions: a fact in, what is wrong out. Each line is severity, kind, entity and command.
func TestConditions(t *testing.T) {
	find(t, []factCase{
		{"all is well", func(*Facts, *api.Host) {}, nil},
		{"a host is silent", func(_ *Facts, h *api.Host) { h.Availability = api.Offline },
			[]string{"major host-offline host/a: roost host list -o wide"}},
		{"the host of the components is silent", func(f *Facts, h *api.Host) {
			f.site = &api.Topology{Hosts: f.Hosts, Placement: api.FirstPlacement(h.ID, h.Name, []string{"https://a"})}
			h.Availability = api.Offline
			h.Personality = "controller"
			h.Components = []api.Component{{Name: "ceph"}}
		}, []string{"critical host-offline host/a: roost host list -o wide"}},
		{"a host restarts", func(_ *Facts, h *api.Host) {
			h.Availability = api.Offline
			h.Restart = &api.Restart{}
		},
			[]string{"major host-restart-late host/a: roost host health worker-0"}},
		{
			"a host is shut down",
			func(_ *Facts, h *api.Host) {
				h.Availability = api.Offline
				h.Restart = &api.Restart{Off: true}
			}, nil,
		},
		{"somebody switches off a host to work on it", func(_ *Facts, h *api.Host) {
			h.Availability = api.Offline
			h.Administrative = api.Locked
		}, []string{"warning host-locked-long host/a: roost host unlock worker-0"}},
		{"a health check fails", func(_ *Facts, h *api.Host) { h.Availability = api.Degraded },
			[]string{"major host-unhealthy host/a: roost host health worker-0"}},
		{"a component starts", starts(2*time.Minute, "kubernetes"), nil},
		{"another check fails, too", starts(2*time.Minute, "kubernetes", "units"),
			[]string{"major host-unhealthy host/a: roost host health worker-0"}},
		{"a component starts for ever", starts(startGrace, "kubernetes"),
			[]string{"major host-unhealthy host/a: roost host health worker-0"}},
		{"it began to start by a clock that was years ahead", starts(-years, "kubernetes"),
			[]string{"major host-unhealthy host/a: roost host health worker-0"}},
		{"a component fails", func(_ *Facts, h *api.Host) {
			h.Components = []api.Component{
				{Name: "openstack-compute", State: api.Failed}, {Name: "kubernetes", State: api.Starting},
			}
		}, []string{"major openstack-not-ready host/a: roost host health worker-0"}},
		{"a host returns with release 0.3", func(_ *Facts, h *api.Host) {
			h.Level = 0
			h.Software.Running = &api.Release{Version: "1.0"}
		}, []string{"minor release-unsupported host/a: roost update start RELEASE --only worker-0"}},
		{"a host runs release 0.4", func(_ *Facts, h *api.Host) {
			h.Level = 0
			h.Software.Running = &api.Release{Declaration: &images.Declaration{Level: images.PreviousLevel}}
		}, nil},
		{"a host has reported no release", func(_ *Facts, h *api.Host) {
			h.Level = 0
			h.Software.Running = nil
		}, nil},
		{"a machine is not installed", func(_ *Facts, h *api.Host) {
			h.Phase = api.Installing
			h.Availability = api.Offline
		},
			[]string{"major host-installation-stuck host/a: roost host forget worker-0 --keep-disks"}},
		{"an installation failed", func(_ *Facts, h *api.Host) {
			h.Phase = api.Installing
			h.Availability = api.Failed
		},
			[]string{"major host-installation-failed host/a: roost host disks worker-0"}},
		{"a release failed", func(_ *Facts, h *api.Host) {
			h.Software.Failures = []api.Failure{
				{Release: "sha256:12", Version: "2.0.0"}, {Release: "sha256:34", Version: "0.9"},
			}
		}, []string{"minor release-refused host/a/release/12: roost host health worker-0"}},
		{"a host tries a release, and went back from an older one before", func(_ *Facts, h *api.Host) {
			h.Software = api.Software{Trial: true, Running: &api.Release{Version: "3.0"},
				Fallback: &api.Release{Version: "2.1"},
				Failures: []api.Failure{{Release: "sha256:12", Version: "2.0"}}}
		}, nil},
		{"the firewall audits", func(f *Facts, _ *api.Host) { f.FirewallAudit = "it will be enforced" },
			[]string{"warning firewall-audit site: roost site config --edit"}},
		{"a host was lost", func(f *Facts, _ *api.Host) { f.Exposures = []api.SecretExposure{{Name: "gone"}} },
			[]string{"warning secrets-exposed site: roost site rotate-secrets"}},
		{"an update is paused", func(f *Facts, _ *api.Host) { f.Update = &api.Update{ID: "u1", State: api.Paused} },
			[]string{"major update-paused update/u1: roost update status u1"}},
		{"hosts differ", func(f *Facts, h *api.Host) {
			other := *h
			other.ID = "b"
			other.Software.Running = &api.Release{Name: "edge", Version: "2.0.0"}
			f.Hosts = append(f.Hosts, &other)
		}, []string{"warning releases-differ site: roost host list"}},
		{"a host's release blocks a change", func(f *Facts, _ *api.Host) {
			f.Operations = []api.Operation{{Kind: api.PendingChange, Step: "waits for b", Blocker: "update it"}}
		}, []string{"warning releases-differ site: roost host list"}},
		{"hosts differ during an update", func(f *Facts, h *api.Host) {
			other := *h
			other.ID = "b"
			other.Software.Running = &api.Release{Name: "edge", Version: "2.0.0"}
			f.Hosts = append(f.Hosts, &other)
			f.Update = &api.Update{ID: "u1", State: api.Running}
		}, nil},
		{"one admin is left", func(f *Facts, _ *api.Host) { delete(f.Site.Operators, "sha256:2") },
			[]string{"warning administrator-single site: roost operator add NAME --role admin"}},
		{"the only admin has two keys", func(f *Facts, _ *api.Host) { f.Site.Operators["sha256:2"] = "ann admin" },
			[]string{"warning administrator-single site: roost operator add NAME --role admin"}},
		{"a vote is silent", func(f *Facts, _ *api.Host) {
			f.Store = &api.StoreStatus{
				Fragile: true, Members: []api.Member{{Name: "c1", State: api.Voter, UnreachableSince: start}},
			}
		}, []string{"major quorum-at-risk site: roost site status"}},
		{
			"there never were votes to spare",
			func(f *Facts, _ *api.Host) { f.Store = &api.StoreStatus{Fragile: true} }, nil,
		},
	})
}

func TestIncompleteBackups(t *testing.T) {
	find(t, []factCase{
		{"OpenStack was never dumped", func(f *Facts, _ *api.Host) {
			f.Backup = &api.BackupStatus{Newest: start, OpenStack: &api.CloudDump{}}
		}, []string{"minor backup-incomplete site: roost site status"}},
		{"the dump of OpenStack is old", func(f *Facts, _ *api.Host) {
			f.Backup = &api.BackupStatus{Newest: start, OpenStack: &api.CloudDump{Time: start.Add(-49 * time.Hour)}}
		}, []string{"minor backup-incomplete site: roost site status"}},
		{"one dump of OpenStack has failed", func(f *Facts, _ *api.Host) {
			f.Backup = &api.BackupStatus{Newest: start, OpenStack: &api.CloudDump{Time: start}, OpenStackError: "down"}
		}, nil},
	})
}

func TestRolloutConditions(t *testing.T) {
	find(t, []factCase{
		{"an update waits for its window", func(f *Facts, _ *api.Host) {
			f.Update = &api.Update{ID: "u1", State: api.Running, Reason: "it is noon", WaitsFor: api.WaitsForWindow}
		}, nil},
		{"an update is blocked", func(f *Facts, _ *api.Host) {
			f.Update = &api.Update{ID: "u1", State: api.Running, Reason: "the window is too short"}
		}, []string{"minor update-waiting update/u1: roost update status u1"}},
		{"a release cannot be staged", func(_ *Facts, h *api.Host) {
			h.Software.Stage = &api.StageOrder{ID: "1"}
			h.Software.Staged = &api.StageStatus{ID: "1", Error: "no room"}
		}, []string{"warning staging-failed host/a: roost update stage"}},
	})
}

// starts is a host whose Kubernetes has been starting for a time, and whose health checks with these names fail.
func starts(since time.Duration, gates ...string) func(*Facts, *api.Host) {
	return func(_ *Facts, h *api.Host) {
		h.Availability = api.Failed
		h.Components = []api.Component{{Name: "kubernetes", State: api.Starting, Since: start.Add(-since)}}
		for _, name := range gates {
			h.Findings = append(h.Findings, api.Finding{Kind: api.GateFinding, Name: name})
		}
	}
}

// factCase is a change of a site where all is well, and what is wrong then: severity, kind, entity and command of each.
type factCase struct {
	name   string
	change func(*Facts, *api.Host)
	want   []string
}

// find compares what is found after each change with what should be.
func find(t *testing.T, cases []factCase) {
	t.Helper()
	for _, test := range cases {
		h := &api.Host{
			ID: "a", Name: "worker-0", Phase: api.InService, Personality: "worker",
			Software:   api.Software{Running: &api.Release{Name: "edge", Version: "1.0.0"}},
			HostStatus: api.HostStatus{Availability: api.Available, Level: images.CurrentLevel},
		}
		facts := &Facts{Time: start, Hosts: []*api.Host{h}, Site: &api.Site{
			Operators: map[images.Digest]string{
				"sha256:1": "ann admin", "sha256:2": "bob admin", "sha256:3": "eve reader",
			},
		}}
		test.change(facts, h)
		var got []string
		for at, conditions := range facts.Conditions() {
			if written := scopeOf(at.String()); written != at {
				t.Errorf("%s: the scope %+v is read as %+v", test.name, at, written)
			}
			for _, c := range conditions {
				scenario.SawAlarm(t, c.Kind)
				got = append(got, string(c.Severity)+" "+c.Kind+" "+c.Entity+": "+c.Next)
				if kind, known := catalogue.Get(c.Kind); !known || kind.Planned {
					t.Errorf("%s: the catalogue has no %s", test.name, c.Kind)
				}
				if c.Text == "" || strings.HasSuffix(c.Text, ".") {
					t.Errorf("%s: %q is no sentence without a full stop", test.name, c.Text)
				}
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s:\n got %q\nwant %q", test.name, got, test.want)
		}
	}
}
