package fault

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/test/scenario"
)

// cloud returns a controller with the control planes, a second controller, a worker with Ceph, and a bare worker.
func cloud() []*api.Host {
	all := []api.Component{{Name: "kubernetes"}, {Name: "ceph"}, {Name: "openstack-controller"}}
	return []*api.Host{
		{ID: "first", Personality: "controller", Components: all},
		{ID: "second", Personality: "controller", Later: true},
		{ID: "osd", Personality: "worker", Components: all[1:2]},
		{ID: "bare", Personality: "worker"},
	}
}

func onFirst() *api.Placement {
	return api.FirstPlacement("first", "first", []string{"https://10.77.0.2:7443"})
}

func active(kind, entity string, severity api.Severity) *api.Alarm {
	return &api.Alarm{
		ID: kind + " " + entity, Condition: api.Condition{Kind: kind, Entity: entity, Severity: severity},
		State: api.Active, Raised: start,
	}
}

func TestOfflineHostSuppressesOnlyItsConsequences(t *testing.T) {
	for _, test := range []struct {
		offline, kind, entity string
		hidden                bool
	}{
		{"first", "custom", "site/person/fire", false},
		{"first", "custom", "host/first/program/ups/battery", false},
		{"first", "kind-of-a-later-release", "host/first", false},
		{"first", "alarms-merged", "host/first", false},
		{"bare", "address-conflict", "host/bare/link/eth0", false},
		{"bare", "certificate-expired", "host/bare", false},
		{"bare", "service-failed", "host/bare/service/x", true},
		{"bare", "quorum-at-risk", "site", false},
		{"second", "quorum-at-risk", "site", true},
		{"bare", "ceph-copies-missing", "ceph", false},
		{"osd", "ceph-copies-missing", "ceph", true},
		{"osd", "ceph-objects-down", "ceph", false},
		{"first", "ceph-objects-down", "ceph", true},
		{"bare", "fan-failed", "host/bare/fan/1", false},
		{"bare", "power-supply-failed", "host/bare/supply/1", false},
		{"bare", "sensor-out-of-range", "host/bare/sensor/CPU", false},
		{"bare", "hardware-degraded", "host/bare/part/System", false},
	} {
		a := active(test.kind, test.entity, api.Major)
		Explain([]*api.Alarm{active("host-offline", "host/"+test.offline, api.Critical), a}, onFirst(), cloud()...)
		if (a.Cause != "") != test.hidden {
			t.Errorf("with %s offline, %s has the cause %q", test.offline, a.ID, a.Cause)
		}
	}
}

func TestUpdateFollowsOnlyFromTheHostThatHoldsIt(t *testing.T) {
	for text, hidden := range map[string]bool{
		"host worker-1: no progress for 30m":                  true,
		"held back by host-offline on worker-1: no heartbeat": true,
		"canary worker-10 has restarted":                      false,
		"2.0 failed on host worker-0: kernel panic":           false,
	} {
		a := active("update-paused", "update/1", api.Major)
		a.Text = text
		Explain([]*api.Alarm{active("host-offline", "host/a", api.Major), a}, nil, &api.Host{ID: "a", Name: "worker-1"})
		if (a.Cause != "") != hidden {
			t.Errorf("%q has the cause %q", text, a.Cause)
		}
	}
}

// TestSuppressionHidesNoNews draws random sets of alarms from the entire catalogue. Each hidden one must lead, by
// causes that the catalogue names, to one that is shown and at least as severe.
func TestSuppressionHidesNoNews(t *testing.T) {
	random := rand.New(rand.NewPCG(scenario.Seed(t), 29))
	hidden := 0
	for range 500 {
		byID := map[string]*api.Alarm{}
		var all []*api.Alarm
		for range 40 {
			if a := randomAlarm(random); byID[a.ID] == nil {
				byID[a.ID] = a
				all = append(all, a)
			}
		}
		Explain(all, onFirst(), cloud()...)
		for _, a := range all {
			for steps := 0; a.Cause != ""; steps++ {
				hidden++
				cause := byID[a.Cause]
				if why := wronglyHidden(a, cause); why != "" || steps > len(all) {
					t.Fatalf("%s is hidden behind %s after %d steps: %s", a.ID, cause.ID, steps, why)
				}
				a = cause
			}
		}
	}
	if hidden == 0 {
		t.Error("no alarm was hidden, so nothing was tested")
	}
}

func randomAlarm(random *rand.Rand) *api.Alarm {
	kinds := catalogue.All()
	kind := kinds[random.IntN(len(kinds))]
	host := "host/" + cloud()[random.IntN(4)].ID
	entity := strings.Replace(sample(kind.Entity), "host/a", host, 1)
	if random.IntN(10) == 0 {
		kind.ID = custom
		entity = fmt.Sprintf("%s/person/%d", []string{host, "site"}[random.IntN(2)], random.IntN(3))
	}
	a := active(kind.ID, entity, []api.Severity{api.Warning, api.Minor, api.Major, api.Critical}[random.IntN(4)])
	a.Raised = start.Add(time.Duration(random.IntN(10)) * time.Minute)
	switch random.IntN(8) {
	case 0:
		a.State = api.Pending
	case 1:
		a.State = api.Cleared
	case 2:
		a.QuietSince = a.Raised.Add(time.Minute)
	case 3:
		a.Shelved = &api.Annotation{Time: a.Raised.Add(time.Minute)}
	}
	return a
}

func wronglyHidden(a, cause *api.Alarm) string {
	kind, _ := catalogue.Get(a.Kind)
	host := hostOf(a.Entity)
	other := hostOf(cause.Entity)
	switch {
	case a.Kind == custom:
		return "it is a custom alarm"
	case !slices.Contains(kind.Causes, cause.Kind):
		return "the catalogue names no such cause"
	case cause.State != api.Active:
		return "the cause is not active"
	case cause.Severity.Rank() < a.Severity.Rank():
		return "the cause is less severe"
	case cause.Shelved != nil && cause.Shelved.Time.Before(a.Raised):
		return "the cause was shelved before"
	case !cause.QuietSince.IsZero() && cause.QuietSince.Before(a.Raised):
		return "the cause had recovered before"
	case host != noHost && other != noHost && host != other:
		return "the cause is on another host"
	case host == noHost && other == "bare" && kind.Entity != "site/service":
		return "it does not depend on that host"
	}
	return ""
}
