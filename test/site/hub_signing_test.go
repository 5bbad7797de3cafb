package site

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/database"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/trust"
)

// newFleet starts a hub whose admins are ann and bob, and continues as ann. It returns the command that logs in.
func newFleet(t *testing.T) (m *member, login string) {
	m = &member{refusing: &refusing{lab: newLab(t), ctx: t.Context()}, hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	words := strings.Fields(m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --add-admin bob=" +
		m.keyOf("bob") + " --url https://" + m.hubAddress))
	login = "hub login https://" + m.hubAddress + " --fleet " + words[len(words)-1]
	m.startHub()
	m.as("bob")
	m.run(login)
	m.as("ann")
	return m, login
}

// keyOf returns the public key of a person, and continues as ann.
func (m *member) keyOf(person string) string {
	m.as(person)
	defer m.as("ann")
	return strings.Fields(m.run("operator key"))[0]
}

func (m *member) startSite() {
	m.controller = m.machine(0)
	m.found(m.ctx, m.controller)
	m.startController(m.controller)
	m.saveContext()
}

// omits runs a command line, and checks that it prints all of want, but not absent.
func (m *member) omits(line, absent string, want ...string) {
	m.t.Helper()
	if strings.Contains(m.run(line, want...), absent) {
		m.t.Fatalf("roost %s prints %q", line, absent)
	}
}

func (m *member) admission() *api.SignedDocument {
	membership, err := m.admin.Membership(m.ctx)
	if err != nil {
		m.t.Fatal(err)
	}
	return membership.Documents.Admission
}

// plant restarts the hub with an admission that was written directly to its database.
func (m *member) plant(admission *api.SignedDocument) {
	m.stopHub()
	db, err := database.Open(m.ctx, database.Location{Dir: m.hubDir})
	if err != nil {
		m.t.Fatal(err)
	}
	err = db.Write(m.ctx, database.Change{
		Table: database.Sites, ID: charter.Content[api.Admission](admission).Site,
		Value: api.FleetDocuments{Admission: admission},
	})
	db.Close()
	if err != nil {
		m.t.Fatal(err)
	}
	m.startHub()
}

// TestHubUndoneRemoval lets bob edit a list of people from before a removal that the site has applied.
func TestHubUndoneRemoval(t *testing.T) {
	m, _ := newFleet(t)
	m.startSite()
	add := func(name string) string {
		return "fleet person add " + name + " --role admin --all-groups --key " + m.keyOf(name)
	}
	addMallory := add("mallory")
	addCarol := add("carol")
	addDave := add("dave")
	m.run(addMallory)
	m.run("site join --group shops")
	m.run("hub backup $/hub $/hub.backup")
	m.run("fleet person remove mallory")
	m.run("site join --offline") // it delivers the list, and keeps the site from returning it
	m.omits("operator list", "mallory", "fleet:bob")
	m.awaitOmits("fleet show lab", api.SiteConnected) // until then, the site would dial the restored hub

	m.stopHub()
	m.run("hub restore $/old $/hub.backup --fleet-key $/fleet.key")
	m.hubDir = filepath.Join(m.dir, "old")
	m.startHub()
	m.as("bob")
	m.run(addDave) // within one second, the first list has the same serial as the removal
	m.run(addCarol, "mallory")
	m.run("site join --offline=false")
	m.omits("operator list", "mallory", "fleet:carol")

	m.as("ann")
	m.run("fleet person list", "undoes a removal or change of mallory")
	m.run("fleet person remove mallory")
	m.as("bob")
	m.omits("fleet person list", "mallory", "carol")
	m.run(addMallory)
	m.until("operator list", "fleet:mallory")
}

// TestHubForgedSerial offers roost site join an admission whose serial would block all later ones.
func TestHubForgedSerial(t *testing.T) {
	m, _ := newFleet(t)
	m.startSite()
	m.run("site join --group shops")
	genuine := m.admission()
	forged := *genuine
	a := charter.Content[api.Admission](genuine)
	a.Version.Serial = math.MaxInt64 - 1
	forged.Document, _ = json.Marshal(a)
	m.plant(&forged)
	m.run("! site join --group mills", "not newer") // this hub compares with its own forgery
	m.plant(genuine)
	m.run("site join --group mills", "mills")
}

// TestHubCharter removes the admin that signed the list of people and an admission, and makes a user an admin.
func TestHubCharter(t *testing.T) {
	m, _ := newFleet(t)
	m.startSite()
	const change = "hub charter --fleet-key $/fleet.key "
	spare := m.keyOf("spare")
	carol := m.keyOf("carol")
	m.as("bob")
	m.run("fleet person add spare --role admin --all-groups --key " + spare)
	m.run("fleet person add carol --role reader --all-groups --key " + carol)
	m.run("site join --group shops")
	m.run("! "+change+"--remove-admin bob --yes", "you would not be an admin")

	m.as("ann")
	before := m.admission()
	m.run("! "+change+"--remove-admin bob", spare, "shops", charter.Content[api.Admission](before).Site, "--yes")
	m.run("hub charter", "bob")
	m.run("fleet person remove spare")
	m.omits(change+"--remove-admin bob --add-admin carol="+carol+" --yes", spare)
	m.until("operator list --site hub:lab", "fleet:carol") // the admission is valid under the new charter
	m.run("site join")
	m.omits("operator list", "bob")
	m.as("bob")
	m.run("! fleet sites")

	// An admission that has no successor does not keep its signer in the charter.
	text, _ := os.ReadFile(filepath.Join(m.dir, "carol/roost/operator.key"))
	key, err := trust.ParseKey(text)
	if err != nil {
		t.Fatal(err)
	}
	m.as("ann")
	var current api.Charter
	if err := json.Unmarshal([]byte(m.run("hub charter -o json")), &current); err != nil {
		t.Fatal(err)
	}
	last := charter.Content[api.Admission](before)
	last.Version = api.DocumentVersion{Charter: current.Version.Charter, Serial: math.MaxInt64}
	signed, err := charter.Sign(&last, key)
	if err != nil {
		t.Fatal(err)
	}
	m.plant(signed)
	m.run(change+"--remove-admin carol --yes", "run roost site join for site lab")
	m.run("site join")
	m.omits("operator list", "carol")
	m.until("operator list --site hub:lab", "fleet:ann")
}

// TestHubInitAgain creates hubs with the existing fleet key, and returns to the first one.
func TestHubInitAgain(t *testing.T) {
	m, login := newFleet(t)
	ann := m.keyOf("ann")
	bob := m.keyOf("bob")
	create := "hub init $/second --name acme --fleet-key $/fleet.key --url https://" + m.hubAddress
	m.as("carol")
	m.run("! "+create+" --yes", "--reset-admins")
	m.omits(create+" --yes --reset-admins --admin carol --add-admin bob="+bob, ann, "carol", bob)

	m.as("ann")
	const drill = "hub init $/drill --fleet-key $/fleet.key"
	m.run("! "+drill, ann, bob, "--yes")
	m.run("fleet sites")
	m.omits(drill+" --yes --remove-admin bob", bob, ann)
	m.run("! fleet sites", "roost "+login+" --force", "restored from a backup")
	m.run("! "+login, "roost "+login+" --force")
	m.run(login+" --force", "Logged in")
	m.run("hub charter", bob)
}
