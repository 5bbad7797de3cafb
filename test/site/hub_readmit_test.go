package site

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/trust"
)

// TestHubReadmit closes the path to a site in the two ways that an admin can, and opens it again.
func TestHubReadmit(t *testing.T) {
	m, _ := newFleet(t)
	m.startSite()
	m.run("site join --group shops", "connected")
	m.run("fleet label lab region=north")
	for _, flags := range []string{"--allow update,backup", "--allow reach", "--offline"} {
		m.run("! site join --site hub:lab "+flags, "--force")
	}
	m.run("fleet readmit lab", "Nothing was changed")
	m.until("fleet backups lab", ".backup")

	m.run("fleet remove lab --yes")
	m.stopHub()
	m.startHub()
	m.run("! fleet show lab", "cannot find site lab")
	m.run("! fleet readmit lba", "cannot find site lba")
	m.run("fleet backups lab", ".backup")
	m.run("fleet backups lab --file $/removed.backup")
	m.run("fleet readmit lab", "Readmitted site lab to group shops")
	m.until("host list --site hub:lab", "controller-0")
	m.run("fleet show lab", "region=north")
	m.run("! fleet backups lab --removed", "among those that were removed")
	m.run("site join --site hub:lab --allow update,backup --force")
}

// joinAndCall starts a site in a fleet, and returns ann's client for it through the hub.
func joinAndCall(t *testing.T) (*member, *client.Client) {
	m, _ := newFleet(t)
	m.startSite()
	m.run("site join --group shops", "connected")
	login, _ := hubclient.Load()
	text, _ := os.ReadFile(filepath.Join(m.dir, "ann/roost/operator.key"))
	ann, _ := trust.ParseKey(text)
	hub, _, err := hubclient.Connect(m.ctx, login, ann, link.Route{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { hub.Close() })
	through, err := hub.Site(m.ctx, "lab")
	if err != nil {
		t.Fatal(err)
	}
	site, _ := through.Client()
	t.Cleanup(func() { site.Close() })
	return m, site
}

// TestLeaveDrainsCalls keeps a call open while the site polls the membership that it no longer has.
func TestLeaveDrainsCalls(t *testing.T) {
	m, site := joinAndCall(t)
	if _, err := site.LeaveFleet(m.ctx); err != nil {
		t.Fatal(err)
	}
	polls := time.Tick(fleetTiming().Poll)
	for range 4 {
		<-polls
		if _, err := site.Membership(m.ctx); !api.Denied.In(err) {
			t.Fatalf("got %v, want the site to refuse the fleet's operator", err)
		}
	}
}

// TestClosePathByAPI closes the path in use without the command, as a script does.
func TestClosePathByAPI(t *testing.T) {
	m, site := joinAndCall(t)
	have, err := site.Membership(m.ctx)
	if err != nil {
		t.Fatal(err)
	}
	offline := *have
	noReach := *have
	noPeople := *have
	offline.Offline = true
	noReach.Allow = []string{api.AllowPeople}
	noPeople.Allow = []string{api.AllowReach}
	for _, want := range []*api.FleetMembership{&offline, &noReach, &noPeople} {
		_, err := site.JoinFleet(m.ctx, want)
		says(t, err, "only direct access", "force")
	}
	if _, err := m.admin.JoinFleet(m.ctx, &offline); err != nil {
		t.Errorf("with direct access: %v", err)
	}
}

// TestJoinWithoutLink joins a site that cannot reach the hub.
func TestJoinWithoutLink(t *testing.T) {
	m := &member{refusing: &refusing{lab: newLab(t), ctx: t.Context()}, hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	var connections atomic.Int32
	url := m.relay(func() bool { return connections.Add(1) > 1 }) // only the command's passes
	m.startSite()
	m.as("ann")
	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url " + url)
	m.startHub()
	m.run("! site join --group shops --wait=1s", "has no link yet")
}

// TestHubLeave leaves through the hub, and follows the advice to return.
func TestHubLeave(t *testing.T) {
	const advice = "roost site join --group shops directly at the site"
	m, _ := newFleet(t)
	m.startSite()
	m.run("site join --group shops", "connected")
	m.until("host list --site hub:lab", "controller-0")
	m.run("! site leave --site hub:lab", "Only direct access", "nothing was changed")
	m.run("site leave --site hub:lab --yes", "Only direct access", "has left the fleet", advice)
	m.until("fleet sites", "silent")
	m.run("fleet readmit lab", advice)
	m.run("! site join --site hub:lab", advice)
	m.run("site join --group shops", "connected")
}
