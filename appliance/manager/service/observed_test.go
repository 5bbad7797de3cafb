package service

import (
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/operation"
	"roost/appliance/spec"
)

// TestResultsOfOperations starts an operation, and then changes the site so that the operation is absent.
func TestResultsOfOperations(t *testing.T) {
	type edit = func(*api.Placement, *facts)
	repair := func(p *api.Placement, _ *facts) { p.Repair = &api.CephRepair{ID: 7, Host: "id", Action: api.PruneCeph} }
	repaired := func(result *api.CephRepairResult) edit {
		return func(p *api.Placement, f *facts) {
			p.Repair = nil
			f.Hosts[0].CephRepair = result
		}
	}
	restore := func(p *api.Placement, _ *facts) { p.Databases.Restore = api.CloudRestore{ID: "r", From: api.FromDump} }
	restored := func(id string) edit {
		return func(p *api.Placement, _ *facts) { p.Databases = api.CloudDatabases{Restored: id} }
	}
	retire := func(_ *api.Placement, f *facts) {
		f.Config.Ceph = &spec.Ceph{Disks: []spec.CephDisk{{Path: "/dev/sdb", Leave: true}}}
		f.Hosts[0].Operations = []api.Operation{{Kind: api.OperationRetireDisk, Subject: "a:/dev/sdb"}}
	}
	unreported := func(leave bool, availability api.State) edit {
		return func(_ *api.Placement, f *facts) {
			f.Hosts[0].Operations = nil
			f.Hosts[0].Availability = availability
			f.Config.Ceph.Disks[0].Leave = leave
		}
	}
	remove := func(p *api.Placement, f *facts) {
		p.Departures = []api.Departure{{Host: "id", Name: "a", State: api.Removing, Since: f.Now}}
	}
	upgrade := func(p *api.Placement, f *facts) {
		f.Config.Ceph = &spec.Ceph{}
		p.Ceph = api.CephVersion{Series: "20", Stage: api.CephMonitors}
	}
	undecided := operation.ErrUndecided.Error()
	for name, c := range map[string]struct {
		start, end edit
		absent     time.Duration
		want       string
	}{
		"repaired":       {repair, repaired(&api.CephRepairResult{ID: 7}), 0, "<nil>"},
		"repair refused": {repair, repaired(&api.CephRepairResult{ID: 7, Error: "it is up"}), 0, "it is up"},
		"repair expired": {repair, repaired(&api.CephRepairResult{ID: 6}), 0, "it has expired without a result"},

		"restored":         {restore, restored("r"), 0, "<nil>"},
		"restore replaced": {restore, restored("other"), 0, "its order was replaced or removed"},

		"retired":          {retire, unreported(true, api.Available), time.Minute, "<nil>"},
		"gap in reports":   {retire, unreported(true, api.Available), time.Second, undecided},
		"host is offline":  {retire, unreported(true, api.Offline), time.Hour, undecided},
		"disk stays again": {retire, unreported(false, api.Available), 0, "the disk no longer has the setting leave"},

		"upgraded": {upgrade, func(p *api.Placement, _ *facts) { p.Ceph.Stage = "" }, 0, "<nil>"},
		"Ceph turned off": {
			upgrade, func(_ *api.Placement, f *facts) { f.Config.Ceph = nil }, 0, "the site no longer runs Ceph",
		},

		"removed":  {remove, func(p *api.Placement, _ *facts) { p.Departures[0].State = api.Removed }, 0, "<nil>"},
		"unlocked": {remove, func(p *api.Placement, _ *facts) { p.Departures = nil }, 0, "the host was unlocked"},
		"rebuilt": {
			func(p *api.Placement, _ *facts) { p.Rebuild = &api.Rebuild{State: api.Collecting} },
			func(p *api.Placement, _ *facts) { p.Rebuild = nil }, 0, "<nil>",
		},
	} {
		p, f := siteOfOneHost()
		c.start(p, f)
		seen := observations(p, f)
		c.end(p, f)
		if later := observations(p, f); len(seen) != 1 || len(later) > 0 {
			t.Errorf("%s: it is %+v, and then %+v", name, seen, later)
		} else if got := fmt.Sprint(resultOf(p, f, seen[0].Operation, c.absent)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func siteOfOneHost() (*api.Placement, *facts) {
	h := &api.Host{ID: "id", Name: "a", Phase: api.InService, Personality: "storage"}
	h.Availability = api.Available
	h.Operational = api.Enabled
	shared := &site.Facts{Now: time.Now(), Config: &spec.Config{}, Hosts: []*api.Host{h}}
	return &api.Placement{}, &facts{Facts: shared}
}

// TestHostReportsOnlyProgress checks that the report of a host cannot set the other fields of an operation.
func TestHostReportsOnlyProgress(t *testing.T) {
	p, f := siteOfOneHost()
	f.Hosts[0].Operations = []api.Operation{
		{ID: "1", Kind: api.OperationVM, Subject: "vm/web"},
		{ID: "2", Kind: api.OperationReplicate, Subject: "ceph", By: "operator/ann", Cancelable: true, Progress: 5},
	}
	seen := observations(p, f)
	if len(seen) != 1 || seen[0].ID == "2" || seen[0].By != actor().Name || seen[0].Cancelable ||
		seen[0].Progress != 5 {
		t.Errorf("got %+v", seen)
	}
}
