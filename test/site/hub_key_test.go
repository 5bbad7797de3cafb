package site

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
)

// awaitCharter waits until the site has the hub's charter, in a form that release 0.3 opens after a rollback.
func (m *member) awaitCharter() {
	m.t.Helper()
	m.until("fleet show lab", "the present one")
	own, err := m.admin.Membership(m.ctx)
	if err != nil {
		m.t.Fatal(err)
	}
	signed := own.Documents.Charter
	if signed.Key != own.Fleet || charter.Content[api.Charter](signed).Fleet != own.Fleet {
		m.t.Fatalf("the site pins %s, but has a charter of %s", own.Fleet, signed.Key)
	}
}

// TestHubKeys replaces a leaked fleet key, then a lost one while the site is off, and then the hub's key.
func TestHubKeys(t *testing.T) {
	m, login := newFleet(t)
	m.startSite()
	m.run("site join --group shops")
	m.run("hub charter", "create a spare one")
	m.omits("hub charter --yes --fleet-key $/fleet.key --spare-key $/spare.key", "Warning")
	m.run("! hub charter --yes --fleet-key $/fleet.key --spare-key $/other.key", "--new-fleet-key")
	m.run("hub charter --yes --fleet-key $/fleet.key --new-fleet-key $/second.key --spare-key $/spare2.key")
	m.awaitCharter()
	m.run("! hub charter --yes --fleet-key $/fleet.key --remove-admin bob", "was replaced")
	m.run("! hub charter --yes --fleet-key $/spare.key --remove-admin bob", "another fleet")
	m.run("hub backup $/hub $/hub.backup")
	m.run("! hub restore $/stolen $/hub.backup --fleet-key $/fleet.key", "another fleet key")
	m.run("hub restore $/restored $/hub.backup --fleet-key $/spare2.key")

	m.stop()
	m.run("hub charter --yes --fleet-key $/spare2.key --spare-key $/spare3.key", "replaces the fleet key", "not yet at")
	m.stopHub()
	m.startHub()
	m.startController(m.controller)
	m.awaitCharter()
	m.as("bob")
	m.run("host list --site hub:lab", "controller-0")
	m.run(login, "Logged in")
	m.run("site join --group mills", "mills")

	m.run("hub init $/next --fleet-key $/spare2.key --yes")
	m.stopHub()
	for _, name := range []string{"hub.key", "charter.json"} {
		if err := os.Rename(filepath.Join(m.dir, "next", name), filepath.Join(m.hubDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	m.startHub()
	m.as("ann")
	m.until("host list --site hub:lab", "controller-0")
	m.awaitCharter()
}

// TestHubLostAdmin loses the keys of all admins, first alone, and then with the hub and the fleet key.
func TestHubLostAdmin(t *testing.T) {
	m, _ := newFleet(t)
	m.startSite()
	m.run("site join --group shops")
	m.run("fleet person add carol --role reader --all-groups --key " + m.keyOf("carol"))
	second := m.keyOf("second")
	m.as("second")
	m.run("! hub login https://"+m.hubAddress+" --fleet-key $/fleet.key", "roost hub charter --fleet-key --add-admin")
	const change = "hub charter --yes --fleet-key $/fleet.key --remove-admin ann --remove-admin bob"
	m.run("! "+change, "--add-admin NAME="+second)
	m.run(change+" --spare-key $/spare.key --add-admin ann="+second, "carol", "shops", "one admin")
	m.until("operator list --site hub:lab", "fleet:carol")
	m.run("fleet audit -o wide", "replace charter", "key/"+second)
	m.as("ann")
	m.run("! fleet sites")

	m.as("third")
	m.run("hub backup $/hub $/hub.backup")
	m.stopHub()
	m.run("hub restore $/old $/hub.backup --fleet-key $/spare.key")
	m.run("hub init $/new --fleet-key $/spare.key --charter $/old/charter.json --reset-admins --admin ann --yes")
	m.run("hub restore $/new $/hub.backup --fleet-key $/spare.key")
	m.hubDir = filepath.Join(m.dir, "new")
	m.startHub()
	m.run("! host list --site hub:lab", "not an admin", "roost hub charter")
	m.run("hub charter", "the list of people", "site lab", "--adopt "+second)
	out := m.run("hub charter --yes --adopt " + second)
	if strings.Contains(out, "void") {
		t.Error("documents remain void")
	}
	m.until("operator list --site hub:lab", "fleet:carol")
}
