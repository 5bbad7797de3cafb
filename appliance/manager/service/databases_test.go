package service

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/images"
)

func cloudRelease(series images.Version) *api.Release {
	return &api.Release{Digest: images.Digest(series),
		Declaration: &images.Declaration{Series: []images.Series{{Component: images.OpenStack, Name: series}}}}
}

// databasesSite returns a site with its databases on the volume, and a function that checks their record.
func databasesSite(t *testing.T) (*api.Placement, *facts, func(api.CloudDatabases)) {
	p, f := cloudSite()
	p.Cloud = &api.Cloud{Ceph: true, Volume: api.Moved}
	for _, h := range f.Hosts {
		h.Software.Running = cloudRelease("2")
	}
	f.Host("a").OpenStack.Databases.Series = "2"
	return p, f, func(want api.CloudDatabases) {
		t.Helper()
		converge(p, f, stepDatabases)
		if p.Databases != want {
			t.Fatalf("got %+v, want %+v", p.Databases, want)
		}
	}
}

func TestFirstControllerTriesTheControlPlane(t *testing.T) {
	_, f, expect := databasesSite(t)
	a := f.Host("a")
	b := f.Host("b")
	c := f.Host("c")
	b.Software.Wanted = cloudRelease("3")
	f.cloudHeld = true
	expect(api.CloudDatabases{Series: "2"})
	f.cloudHeld = false
	expect(api.CloudDatabases{Series: "2", Trial: api.CloudTrial{Host: "b"}})
	b.Software.Trial = true
	b.Components = []api.Component{{Name: "openstack-controller", State: api.Failed, Since: f.Now}}
	expect(api.CloudDatabases{Series: "2", Trial: api.CloudTrial{Host: "b"}})
	f.Now = f.Now.Add(2 * time.Minute)
	expect(api.CloudDatabases{Series: "2", Trial: api.CloudTrial{Host: "b", Failed: true}})
	b.Software.Trial = false
	b.Software.Wanted = nil
	c.Software.Wanted = a.Software.Running
	expect(api.CloudDatabases{Series: "2"})
}

func TestUndoReturnsToTheSnapshot(t *testing.T) {
	_, f, expect := databasesSite(t)
	f.undo = "undo"
	for _, h := range f.Hosts {
		expect(api.CloudDatabases{Series: "2"})
		h.Software.Running = cloudRelease("1")
	}
	order := api.CloudRestore{ID: "undo", From: api.FromSnapshot}
	expect(api.CloudDatabases{Series: "2", Restore: order})
	have := &f.Host("a").OpenStack.Databases
	order.Error = "no snapshot"
	have.Restore = order
	expect(api.CloudDatabases{Series: "2", Restore: order})
	*have = api.CloudDatabases{Series: "1", Restored: "undo"}
	expect(api.CloudDatabases{Series: "1", Restored: "undo"})
}

func TestRollbackOfLocalDatabasesIsARestore(t *testing.T) {
	p, f, expect := databasesSite(t)
	p.Cloud = nil
	expect(api.CloudDatabases{Series: "2"})
	f.Host("a").OpenStack.Databases.Series = "1"
	converge(p, f, stepDatabases)
	if p.Databases.Restored == "" {
		t.Errorf("the hypervisors do not learn of it: %+v", p.Databases)
	}
}
