package fault

import (
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestHear follows what a host tells of itself.
func TestHear(t *testing.T) {
	r := newRig(t)
	hosts := []*api.Host{
		{ID: "a", Name: "worker-0", Components: []api.Component{{Name: "ceph"}}}, {ID: "b", Name: "worker-1"},
	}
	for _, h := range hosts {
		h.Phase = api.InService
		h.Availability = api.Available
		r.update(func(tx *store.Tx) { store.Hosts().Put(tx, h) })
	}
	failing := func(entity string) api.Condition {
		return api.Condition{Kind: "disk-failing", Entity: entity, Severity: api.Major}
	}
	serial := int64(0)
	hear := func(late bool, names []string, sources ...api.AlarmSource) {
		t.Helper()
		if !late {
			serial++
		}
		if err := r.manager.Ingest(
			t.Context(), "a", &api.HostAlarms{Run: "x", Serial: serial, Names: names, Sources: sources},
		); err != nil {
			t.Fatal(err)
		}
		r.after(time.Second)
		r.after(time.Hour)
	}
	expect := func(step string, want ...string) {
		t.Helper()
		var got []string
		for _, a := range r.list(false) {
			got = append(got, a.Entity)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: alarms are on %q, want %q", step, got, want)
		}
	}
	hear(false, nil,
		api.AlarmSource{
			Name: "probe",
			Conditions: []api.Condition{
				failing("host/a/disk/x"), failing("host/b/disk/x"), failing("site"), failing("host"),
			},
		},
		api.AlarmSource{Name: "checks", Conditions: []api.Condition{failing("ceph"), failing("kubernetes/pod/a/b")}},
	)
	expect("a host speaks of itself and its components", "ceph", "host/a/disk/x")
	hear(true, nil, api.AlarmSource{Name: "probe"})
	expect("a request comes late", "ceph", "host/a/disk/x")
	hear(false, nil, api.AlarmSource{Name: "other"})
	expect("another source speaks", "ceph", "host/a/disk/x")
	hear(false, []string{"probe", "other"})
	expect("a source is no more", "host/a/disk/x")
	hear(false, nil, api.AlarmSource{Name: "probe"})
	expect("all is well")
	hear(false, nil, api.AlarmSource{Name: "checks", Conditions: []api.Condition{failing("ceph")}})
	r.update(func(tx *store.Tx) { store.Forget(tx, "a") })
	r.after(time.Second)
	r.after(time.Hour)
	expect("the host is forgotten")
	if err := r.manager.Ingest(t.Context(), "a", &api.HostAlarms{Run: "x", Serial: 100}); !api.Gone.In(err) {
		t.Errorf("a forgotten host is heard: %v", err)
	}
}

// TestHearLog: each message is in the event log once, with the time at which it happened, though the host's clock is an
// hour off.
func TestHearLog(t *testing.T) {
	r := newRig(t)
	r.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{
			ID: "a", Name: "worker-0", Phase: api.InService,
			HostStatus: api.HostStatus{Availability: api.Available},
		})
	})
	wrongly := r.clock.Add(-time.Hour)
	var all []api.Message
	for i := range 2*logBatch + 1 {
		all = append(all,
			api.Message{Serial: int64(i + 1), Time: wrongly.Add(-time.Minute), Program: "backup", Text: "x"})
	}
	all[2*logBatch].More = 7
	for _, test := range []struct {
		name  string
		spool string
		send  []api.Message
		want  int
	}{
		{"the first ones", "s", all[:60], 60},
		{"some again, as the answer was lost", "s", all[40:], len(all)},
		{"all again", "s", all, len(all)},
		{"of a host that was installed anew", "t", all[:1], len(all) + 1},
	} {
		if err := r.manager.IngestLog(
			t.Context(), "a", &api.HostLog{Spool: test.spool, Now: wrongly, Messages: test.send},
		); err != nil {
			t.Fatal(err)
		}
		if got := len(r.events()); got != test.want {
			t.Errorf("%s: %d events, want %d", test.name, got, test.want)
		}
	}
	err := r.store.View(t.Context(), func(tx *store.Tx) error {
		e := Events().List(tx)[len(all)-1]
		if e.Change != "logged" || e.Text != "x (and 7 messages before it)" || e.Entity != "host/a/program/backup" ||
			!e.Time.Equal(r.clock.Add(-time.Minute)) {
			t.Errorf("the last one is %+v", e)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestOwnWords: an alarm of a program is shown in its own words, to the last number.
func TestOwnWords(t *testing.T) {
	r := newRig(t)
	r.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{
			ID: "a", Name: "worker-0", Phase: api.InService,
			HostStatus: api.HostStatus{Availability: api.Available},
		})
	})
	c := api.Condition{
		Kind: custom, Entity: "host/a/program/backup/failed", Severity: api.Minor, CustomTitle: "Backup failed",
		CustomRemedy: "Look.",
	}
	for serial, text := range []string{"1 file is missing", "2 files are missing", "3 files are missing"} {
		c.Text = text
		said := &api.HostAlarms{
			Run: "x", Serial: int64(serial + 1),
			Sources: []api.AlarmSource{{Name: "programs", Conditions: []api.Condition{c}}},
		}
		if err := r.manager.Ingest(t.Context(), "a", said); err != nil {
			t.Fatal(err)
		}
		r.after(time.Second)
	}
	got := r.list(false)
	if len(got) != 1 || got[0].Title != "Backup failed" || got[0].Remedy != "Look." || got[0].Text != c.Text ||
		got[0].Name != "worker-0/program/backup/failed" {
		t.Errorf("alarms are %+v", got)
	}
}

// TestMayAdvise: a host that somebody took over cannot have people run its commands.
func TestMayAdvise(t *testing.T) {
	for command, want := range map[string]bool{
		"openstack server start 3f2a":                    true,
		"openstack server start 3f2a;reboot":             false,
		"openstack server delete 3f2a":                   false,
		"roost host logs c0 --unit a.service":            true,
		"roost host logs c0 $(curl http://example.org/)": false,
		"roost host logs c0\nreboot":                     false,
		"roost host forget worker-0":                     false,
	} {
		if got := allowedCommand(api.Condition{Kind: "machine-failed", Next: command}); got != want {
			t.Errorf("%q: %v", command, got)
		}
	}
}
