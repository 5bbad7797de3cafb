package fault

import (
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestSiteJudges gives a site and one of its hosts limits, delays and silence of their own.
func TestSiteJudges(t *testing.T) {
	r := newRig(t)
	const unused = "host-configuration-refused" // no host takes its configuration here
	worn := func(host string) api.Condition {
		return api.Condition{
			Kind: "disk-worn", Entity: "host/" + host + "/disk/x", Severity: api.Warning, Text: "it is worn",
		}
	}
	configure := func(site, host spec.Alarms) {
		r.update(func(tx *store.Tx) {
			store.SiteRevisions().Put(tx,
				&spec.SiteRevision{Revision: tx.Revision() + 1, Config: &spec.SiteConfig{
					Shared: spec.Shared{Alarms: site},
				}})
			for name, alarms := range map[string]spec.Alarms{"a": site, "b": host} {
				store.Configs().PutAs(tx, name, &spec.Config{
					Hostname: "name-" + name,
					Shared:   spec.Shared{Alarms: alarms},
				})
			}
		})
	}
	standing := func(want string) {
		t.Helper()
		var got []string
		for _, a := range r.list(false) {
			if a.Kind != unused {
				got = append(got, a.Kind+" "+a.Name)
			}
		}
		slices.Sort(got)
		if strings.Join(got, ", ") != want {
			t.Errorf("alarms are %q, want %q", strings.Join(got, ", "), want)
		}
	}
	r.update(func(tx *store.Tx) {
		for _, id := range []string{"a", "b"} {
			h := &api.Host{
				ID: id, Name: "name-" + id, Phase: api.InService,
				HostStatus: api.HostStatus{Availability: api.Available, LastSeen: start},
			}
			store.Hosts().Put(tx, h)
			tx.Reconcile("host/"+id+"/disks", "host/"+id, []api.Condition{worn(id)})
		}
		tx.Reconcile("ceph", "ceph",
			[]api.Condition{{Kind: "ceph-slow", Entity: "ceph", Severity: api.Minor, Text: "it is slow"}})
	})
	off := spec.AlarmKind{Off: "all disks are replaced in March"}
	configure(spec.Alarms{"disk-worn": off, "ceph-slow": {After: "2h"}}, nil)
	r.after(time.Hour)
	standing("disk-worn name-b/disk/x")
	r.after(time.Hour)
	standing("ceph-slow ceph, disk-worn name-b/disk/x")

	// What stands when it is switched off is over for people, and returns when it is switched on.
	configure(nil, spec.Alarms{"disk-worn": off})
	r.after(time.Second)
	standing("ceph-slow ceph, disk-worn name-a/disk/x")
	r.update(func(tx *store.Tx) { tx.Reconcile("host/a/disks", "host/a", nil) })
	configure(spec.Alarms{"disk-worn": off}, nil)
	r.after(time.Second)
	standing("ceph-slow ceph, disk-worn name-b/disk/x")
	for _, a := range r.list(true) {
		if a.Entity == "host/a/disk/x" && a.State != api.Cleared {
			t.Errorf("what is gone is %s", a.State)
		}
	}
	want := []string{
		"raised disk-worn", "raised ceph-slow", "raised disk-worn", "cleared disk-worn", "cleared disk-worn",
		"raised disk-worn",
	}
	got := slices.DeleteFunc(r.events(), func(e string) bool { return strings.HasSuffix(e, " "+unused) })
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("events are %q, want %q", got, want)
	}
}

// TestSiteLimits: what the records show is held against the site's limits, too.
func TestSiteLimits(t *testing.T) {
	limit := 200.0
	for _, test := range []struct {
		kinds *Kinds
		want  int
	}{{nil, 0}, {&Kinds{site: spec.Alarms{"console-certificate-expiring": {Limit: &limit}}}, 1}} {
		facts := &Facts{Time: start, Console: new(start.Add(150 * 24 * time.Hour)), kinds: test.kinds}
		n := 0
		for _, wrong := range facts.Conditions() {
			n += len(wrong)
		}
		if n != test.want {
			t.Errorf("%d alarms about a certificate that ends in 150 days, want %d", n, test.want)
		}
	}
}

// TestAge: an alarm that nobody sees to becomes worse with time, whatever its source goes on to say. The next one
// begins anew.
func TestAge(t *testing.T) {
	r := newRig(t)
	h := &api.Host{
		ID: "a", Name: "worker-0", Phase: api.InService,
		HostStatus: api.HostStatus{Availability: api.Available, LastSeen: start},
	}
	r.update(func(tx *store.Tx) { store.Hosts().Put(tx, h) })
	settle := func(wrong ...api.Condition) {
		r.update(func(tx *store.Tx) { tx.Reconcile("host/a/clock", "host/a", wrong) })
	}
	clock := api.Condition{Kind: "clock-unsynchronised", Entity: "host/a", Severity: api.Minor,
		Text: "no time server responds"}
	severity := func(want api.Severity) {
		t.Helper()
		if got := r.list(false); len(got) != 1 || got[0].Severity != want {
			t.Fatalf("alarms are %+v, want a %s one", got, want)
		}
	}
	settle(clock)
	r.after(23 * time.Hour)
	severity(api.Minor)
	r.after(time.Hour)
	severity(api.Major)
	settle(clock)
	r.after(time.Hour)
	severity(api.Major)
	settle()
	r.after(12 * time.Hour)
	settle(clock)
	r.after(time.Hour)
	severity(api.Minor)
	want := []string{"raised clock-unsynchronised", "worse clock-unsynchronised", "cleared clock-unsynchronised",
		"raised clock-unsynchronised"}
	if got := r.events(); !slices.Equal(got, want) {
		t.Errorf("events are %q, want %q", got, want)
	}
}

// TestSiteDelaysFromTheStart: a controller that has just started judges by the delays of the site.
func TestSiteDelaysFromTheStart(t *testing.T) {
	r := newRig(t)
	r.update(func(tx *store.Tx) {
		alarms := spec.Alarms{"disk-slow": {After: "2h"}}
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: 1, Config: &spec.SiteConfig{
			Shared: spec.Shared{Alarms: alarms},
		}})
		slow := api.Condition{Kind: "disk-slow", Entity: "host/a/disk/x", Severity: api.Minor, Text: "x"}
		tx.Reconcile("x", "host/a", []api.Condition{slow})
	})
	r.steady = r.steady.Add(time.Hour)
	r.clock = r.clock.Add(time.Hour)
	r.restart()
	if err := r.manager.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := r.list(false); len(got) > 0 {
		t.Errorf("%s stands after an hour, and the site wants to hear of it after two", got[0].Kind)
	}
}

// TestRetiredKind: an alarm and a setting of release 0.4 stay valid, and the alarm clears by itself.
func TestRetiredKind(t *testing.T) {
	const kind = "operator-certificate-expiring"
	if err := catalogue.Check(spec.Alarms{kind: {Limit: new(10.0)}}, nil); err != nil {
		t.Error(err)
	}
	r := newRig(t)
	r.update(func(tx *store.Tx) {
		store.Operators().Put(tx, &api.Operator{Fingerprint: "sha256:1", Name: "ann", Expires: start.Add(time.Hour)})
		tx.Reconcile(fromRecords, "operator/1",
			[]api.Condition{{Kind: kind, Entity: "operator/1", Severity: api.Warning}})
	})
	if got := r.list(true); len(got) != 1 || got[0].Kind != kind {
		t.Fatalf("the stored alarms are %+v", got)
	}
	r.after(time.Second)
	r.after(time.Minute)
	if got := r.list(false); len(got) != 0 {
		t.Errorf("%s is active", got[0].Kind)
	}
}
