package fault

import (
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestOfflineHostNamesWhatIsDown switches off the controller of the control planes. The other one cannot reach them.
func TestOfflineHostNamesWhatIsDown(t *testing.T) {
	r := newRig(t)
	first := worker("a")
	second := worker("b")
	first.Personality = "controller"
	second.Personality = "controller"
	second.Later = true
	first.Availability = api.Offline
	first.LastSeen = r.clock
	first.Components = []api.Component{{Name: "kubernetes", State: api.Ready}, {Name: "ceph", State: api.Ready}}
	second.Availability = api.Degraded
	second.Findings = []api.Finding{{Kind: api.GateFinding, Name: "ceph"}}
	second.Components = []api.Component{{Name: "ceph", State: api.Failed, Since: r.clock.Add(time.Second)}}
	r.put(first)
	r.put(second)
	r.update(func(tx *store.Tx) {
		store.Placements().Put(tx, api.FirstPlacement("a", first.Name, []string{"https://10.77.0.2:7443"}))
		tx.Reconcile("ceph", "ceph", []api.Condition{{Kind: "ceph-silent", Entity: "ceph", Severity: api.Critical}})
	})
	r.after(time.Second)
	r.after(time.Hour)
	got := r.list(false)
	if len(got) != 1 || got[0].Severity != api.Critical || !got[0].Service ||
		!strings.Contains(got[0].Text, "also down: the Kubernetes API, the Ceph monitors, the data in Ceph") ||
		!slices.Equal(got[0].Consequences, []string{"ceph-silent"}) {
		t.Fatalf("%d alarms, the first is %+v", len(got), got[0])
	}
	second.Components[0].Since = start.Add(-time.Hour)
	r.put(second)
	r.after(time.Second)
	r.after(time.Hour)
	if len(r.list(false)) != 2 {
		t.Error("a component that had failed before the outage has no alarm")
	}
}

func TestUsersDoNotNoticeSpareController(t *testing.T) {
	r := newRig(t)
	h := worker("a")
	h.Personality = "controller"
	h.Availability = api.Offline
	r.put(h)
	r.after(time.Second)
	r.after(time.Minute)
	if got := r.list(false); len(got) != 1 || got[0].Service || got[0].Severity != api.Major {
		t.Errorf("%d alarms, the first is %+v", len(got), got[0])
	}
}

func TestOfflineHostHasItsPowerState(t *testing.T) {
	const list, on = " | roost host list -o wide", " | roost host power worker-a on"
	for want, b := range map[string]*api.BMC{
		"no heartbeat" + list:                  nil,
		": no heartbeat" + list:                {State: api.BMCInconsistent, Power: api.PowerOff},
		"last reported the power as on" + list: {State: api.BMCOK, Power: api.PowerOn},
		"it is powered off" + on:               {State: api.BMCOK, Power: api.PowerOff},
		"it is powered off by ann" + on:        {State: api.BMCOK, Power: api.PowerOff, OffBy: "operator/ann"},
	} {
		h := worker("a")
		h.Availability = api.Offline
		facts := &Facts{Hosts: []*api.Host{h}, BMC: func(string) *api.BMC { return b }}
		if c := facts.Conditions()[Scope{fromRecords, "host/a"}][0]; !strings.HasSuffix(c.Text+" | "+c.Next, want) {
			t.Errorf("got %+v, want %s", c, want)
		}
	}
}

func TestOfflineWitnessHasNoOSDs(t *testing.T) {
	h := worker("a")
	h.Personality = "witness"
	h.Components = []api.Component{{Name: api.Ceph}}
	for data, want := range map[*api.DataStatus]bool{nil: false, {}: false, {OSDs: 1}: true} {
		var c api.Condition
		h.Data = data
		outage(&c, h, (&Facts{}).services())
		if strings.Contains(c.Text, "OSDs") != want {
			t.Errorf("with %+v: %s", data, c.Text)
		}
	}
}

// TestSecondOutageHasItsOwnText lets a host return for less, and for more, than it takes its alarm to end.
func TestSecondOutageHasItsOwnText(t *testing.T) {
	r := newRig(t)
	h := worker("a")
	for _, back := range []time.Duration{time.Second, 2 * time.Minute, 0} {
		h.Availability = api.Offline
		h.Reason = "no report since " + r.clock.Format(time.RFC3339)
		r.put(h)
		r.after(time.Second)
		r.after(30 * time.Second)
		if got := r.list(false); len(got) != 1 || !strings.HasSuffix(got[0].Text, h.Reason) {
			t.Fatalf("the host has the reason %q, its alarm is %+v", h.Reason, got[0])
		}
		r.put(worker("a"))
		r.after(time.Second)
		r.after(back)
	}
}

func TestConfigurationErrorIsInTheAlarm(t *testing.T) {
	for want, h := range map[string]api.Host{
		": the disk is full": {
			ConfigStatus: api.ConfigStatus{Config: 7, ConfigError: "the disk is full"},
		}, // committed, but not applied
		": it cut this host off": {
			ConfigStatus: api.ConfigStatus{Config: 6, ConfigError: "it cut this host off"},
			HostStatus:   api.HostStatus{Reason: "locked by ann"},
		},
		"is not applied": {
			ConfigStatus: api.ConfigStatus{Config: 6},
			HostStatus:   api.HostStatus{Reason: "locked by ann"},
		},
	} {
		h.ID = "a"
		h.Phase = api.InService
		h.Availability = api.Available
		facts := &Facts{Hosts: []*api.Host{&h}, Configs: map[string]int64{"a": 7}}
		got := facts.Conditions()[Scope{fromRecords, "host/a"}]
		if len(got) != 1 || !strings.HasSuffix(got[0].Text, want) {
			t.Errorf("the conditions are %+v, want one that ends with %q", got, want)
		}
	}
}

// TestForgottenHostsAlarmsEndAtOnce takes a kind with a long quiet time, and one that only an operator ends.
func TestForgottenHostsAlarmsEndAtOnce(t *testing.T) {
	r := newRig(t)
	h := worker("a")
	h.Boots = []time.Time{r.clock, r.clock, r.clock}
	r.put(h)
	r.report("host-crashed", r.clock)
	if len(r.list(false)) != 2 {
		t.Fatalf("the alarms are %+v", r.list(false))
	}
	r.update(func(tx *store.Tx) { store.Forget(tx, "a") })
	r.after(0)
	for _, a := range r.list(true) {
		if a.State != api.Cleared || a.Name != "worker-a (forgotten)" {
			t.Errorf("%s on %s is %s", a.Kind, a.Name, a.State)
		}
	}
	if events := r.events(); len(events) != 4 {
		t.Errorf("the events are %q, want that each alarm was raised and cleared", events)
	}
}

func TestOfflineAgeAfterFailover(t *testing.T) {
	for gap, want := range map[time.Duration]time.Duration{32 * time.Second: 32 * time.Second, time.Hour: 0} {
		var c api.Condition
		outage(&c, &api.Host{
			HostStatus: api.HostStatus{LastSeen: start, SilentSince: start.Add(gap)},
		}, (&Facts{}).services())
		if got := c.Since.Sub(start); got != want {
			t.Errorf("failover %s after the last stored report: the alarm begins after %s, want %s", gap, got, want)
		}
	}
}
