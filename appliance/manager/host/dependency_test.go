package host

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

func TestHostIsNotFailedForAnother(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	m := New(Config{Store: s})
	ceph := []api.Component{{Name: "ceph", State: api.Ready}}
	monitor := &api.MonitorStatus{Exists: true, Running: true, InQuorum: true}
	for _, test := range []struct {
		first api.State
		gate  string
		want  api.State
	}{{api.Offline, "ceph", api.Degraded}, {api.Offline, "units", api.Failed}, {api.Available, "ceph", api.Failed}} {
		if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
			store.Hosts().Put(tx, &api.Host{
				ID: "a", Phase: api.InService, Personality: "controller", Components: ceph,
				HostStatus:    api.HostStatus{Availability: test.first},
				ServiceStatus: api.ServiceStatus{Monitor: monitor},
			})
			store.Placements().Put(tx, api.FirstPlacement("a", "a", []string{"https://10.77.0.2:7443"}))
			store.Hosts().Put(tx, &api.Host{ID: "b", Phase: api.InService, Personality: "worker", Components: ceph})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if _, err := m.Report(t.Context(), "b", &api.Report{
			Schema: 1, Phase: api.InService,
			HostReport: api.HostReport{Findings: []api.Finding{{Kind: api.GateFinding, Name: test.gate}}},
		}); err != nil {
			t.Fatal(err)
		}
		if err := s.View(t.Context(), func(tx *store.Tx) error {
			if got := store.Hosts().Get(tx, "b").Availability; got != test.want {
				t.Errorf("with the first controller %s and gate %s failed, the host is %s", test.first, test.gate, got)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestChangeDoesNotDegradeHost(t *testing.T) {
	const reason = "ceph is busy at step pools"
	for _, test := range []struct {
		state api.State
		code  api.Code
		want  api.State
	}{
		{api.Starting, "", api.Starting},
		{api.Failed, "", api.Degraded},
		{api.Starting, api.CodeAwaitsControlPlanes, api.Degraded},
	} {
		r := &api.Report{Phase: api.InService}
		r.Components = []api.Component{{Name: "ceph", State: test.state, Serving: true}}
		r.Serving = true
		r.Reason = "health gate ceph failed: " + reason
		r.ReasonCode = test.code
		r.Findings = []api.Finding{{Kind: api.GateFinding, Name: "ceph"}}
		h := applyReport(joined(), r, noon)
		if h.Availability != test.want || h.Operational != api.Enabled ||
			(h.Reason == reason) != (test.want == api.Starting) {
			t.Errorf("%+v: the host is %s and %s: %s", test, h.Operational, h.Availability, h.Reason)
		}
	}
}
