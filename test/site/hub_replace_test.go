package site

import (
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/linux"
	"roost/appliance/trust"
	"roost/images"
)

// TestReplacedHost: the hub's refusal of a controller stops nothing, but an admin's signature does.
func TestReplacedHost(t *testing.T) {
	m, _ := newFleet(t)
	m.startSite()
	m.run("site join --group shops", "connected")
	m.until("fleet backups lab -o json", `"created"`)
	m.run("fleet backups lab --file $/lab.backup")
	m.stop()
	m.restoreCopy(1, filepath.Join(m.dir, "lab.backup"), false)
	m.until("fleet show lab -o json", `"retired"`)
	m.stop()
	m.startController(m.controller)
	m.until("site membership", "it was retired")
	m.awaitSiteAlarm("hub-unreachable")
	marker := filepath.Join(m.controller.dir, "control", "replaced")
	if linux.Exists(marker) {
		t.Fatal("the hub has stopped the site")
	}
	login, _ := hubclient.Load()
	path, _ := client.KeyPath()
	text, _ := os.ReadFile(path)
	key, _ := trust.ParseKey(text)
	hub, _, err := hubclient.Connect(m.ctx, login, key, link.Route{})
	if err != nil {
		t.Fatal(err)
	}
	defer hub.Close()
	ca, _ := m.controller.identity.OpenAuthority()
	a := charter.Content[api.Admission](m.admission())
	a.Retired = []images.Digest{ca.Fingerprint()}
	if _, err := hub.Admit(m.ctx, a, a.Version); err != nil {
		t.Fatal(err)
	}
	m.awaitSiteAlarm("site-replaced")
	if !linux.Exists(marker) {
		t.Error("the daemon cannot see that the host was replaced")
	}
}
