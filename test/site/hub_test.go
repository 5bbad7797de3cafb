package site

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/control"
	"roost/appliance/fleet"
	"roost/appliance/fleet/link"
	"roost/appliance/hub"
	hubcommand "roost/appliance/hub/command"
	"roost/appliance/hub/hubclient"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/delta/deltatest"
	"roost/images/sleep"
	"roost/test/scenario"
	"roost/test/wine"
)

// fleetTiming is that of every site of these tests. It has no effect without a membership.
func fleetTiming() fleet.Timing {
	return fleet.Timing{
		Poll: 100 * time.Millisecond, Redial: 50 * time.Millisecond, Retry: 100 * time.Millisecond,
		Confirm: time.Millisecond,
	}
}

// member is a real site with a real hub. Its people use the verbs, each with a configuration directory of their own.
type member struct {
	*refusing
	hubDir, hubAddress string
	stopHub            func()
	wine               *wine.Computer // runs the verbs as roost.exe; nil: they run in this process
}

func (m *member) as(person string) { m.t.Setenv("XDG_CONFIG_HOME", filepath.Join(m.dir, person)) }

// try runs a command line, in which $ stands for the test's directory.
func (m *member) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(m.ctx, stepLimit)
	defer cancel()
	if m.wine != nil {
		out, err := m.wine.Command(ctx, "roost.exe", strings.Fields(line)...).CombinedOutput()
		return string(out), err
	}
	root := &cobra.Command{Use: "roost", SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(command.Hub(hubcommand.Verbs()...), command.Fleet(), command.Campaign(), command.Site(),
		cli.Noun("keys", "", command.KeysRotate()),
		command.Host(), command.Operator(), command.Update(), command.Audit(), command.Console(), command.Registry(),
		command.VM(), command.Operation(), command.App())
	root.PersistentFlags().String("site", filepath.Join(m.dir, "context.json"), "")
	var b bytes.Buffer
	root.SetOut(&b)
	root.SetErr(&b)
	root.SetArgs(strings.Fields(strings.ReplaceAll(line, "$", m.dir)))
	err := root.ExecuteContext(ctx)
	if err != nil {
		b.WriteString("roost: " + err.Error())
	}
	return b.String(), err
}

// run runs a command line, and checks that it prints all of want. It must fail if and only if it starts with "! ".
func (m *member) run(line string, want ...string) string {
	m.t.Helper()
	line, fails := strings.CutPrefix(line, "! ")
	out, err := m.try(line)
	m.t.Logf("$ roost %s\n%s", line, out)
	for _, text := range append(want, "") {
		if (err != nil) != fails || !strings.Contains(out, text) {
			m.t.Fatalf("roost %s: want failure %v and %q", line, fails, text)
		}
	}
	return out
}

// until repeats a command until it prints a text. The hub has no events to wait for.
func (m *member) until(line, want string) {
	m.t.Helper()
	for deadline := time.Now().Add(stepLimit); ; {
		out, _ := m.try(line)
		if strings.Contains(out, want) {
			return
		}
		if time.Now().After(deadline) || !sleep.For(m.ctx, 100*time.Millisecond) {
			m.t.Fatalf("roost %s never prints %q:\n%s", line, want, out)
		}
	}
}

func (m *member) write(name, text string) {
	path := filepath.Join(m.dir, name)
	if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, []byte(text), 0o600) != nil {
		m.t.Fatalf("cannot write %s", path)
	}
}

func (m *member) startHub() {
	h, err := hub.Open(m.ctx, hub.Config{Dir: m.hubDir, Interval: 50 * time.Millisecond, Log: m.log})
	if err != nil {
		m.t.Fatal(err)
	}
	listener, err := linuxtest.Listen(m.hubAddress)
	if err != nil {
		m.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(m.ctx)
	ended := make(chan error, 1)
	go func() { ended <- h.Run(ctx, listener) }()
	m.stopHub = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			m.t.Error(err)
		}
	})
	m.t.Cleanup(m.stopHub)
}

func (m *member) checkUplink() (bool, error) {
	return control.CheckUplink(m.ctx, filepath.Join(m.controller.dir, "control"), nil, false)
}

// awaitUplink waits until the uplink check fails with a text, or passes if that is empty.
func (m *member) awaitUplink(failure string) {
	for deadline := time.Now().Add(stepLimit); ; {
		checked, err := m.checkUplink()
		if checked && (err == nil) == (failure == "") && strings.Contains(fmt.Sprint(err), failure) {
			return
		}
		if time.Now().After(deadline) || !sleep.For(m.ctx, 50*time.Millisecond) {
			m.t.Fatalf("the uplink: checked %v, %v; want %q", checked, err, failure)
		}
	}
}

// awaitSiteAlarm waits until the site has an alarm. It may be pending, because its delay ignores the lab's clock.
func (m *member) awaitSiteAlarm(kind string) {
	m.t.Helper()
	for deadline := time.Now().Add(stepLimit); time.Now().Before(deadline) && sleep.For(m.ctx, 50*time.Millisecond); {
		alarms, _, _ := m.admin.Alarms(m.ctx, true)
		for _, a := range alarms {
			if a.Kind == kind && a.State != api.Cleared {
				scenario.SawAlarm(m.t, a.Kind)
				return
			}
		}
	}
	m.t.Fatalf("the site has no alarm %s", kind)
}

// TestHub follows a site with a controller and a worker through its life in a fleet.
func TestHub(t *testing.T) {
	m := &member{refusing: newRefusing(t), hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.saveContext()
	m.as("ann")
	if checked, err := m.checkUplink(); checked || err != nil {
		t.Errorf("a site without a hub checks its uplink: %v", err)
	}
	m.run("! site join --group shops", "roost hub login")
	out := m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress)
	words := strings.Fields(out)
	m.startHub()
	m.run("! site join --group <b>", "cannot use")
	m.run("site join --group shops", "update, configure")
	m.until("fleet sites", "connected")
	m.run("fleet show lab", "host worker-0", "edge 1.1")
	m.until("fleet backups lab", ".backup")
	m.run("fleet backups lab --file $/lab.backup")
	m.reach(words[len(words)-1])
	m.update()
	m.configure()
	m.run("! hub backup $/hub $/fleet.key", "exists")
	m.run("hub backup $/hub $/hub.backup")
	m.run("hub restore $/restored $/hub.backup --fleet-key $/fleet.key")

	m.awaitUplink("")
	m.run("fleet remove lab --yes") // the hub still responds
	m.awaitUplink("has no link")
	m.run("site join")
	m.run("fleet backups lab", ".backup")
	m.awaitUplink("")
	m.stopHub()
	if _, err := m.checkUplink(); err == nil {
		t.Error("the uplink works without a hub")
	}
	m.awaitSiteAlarm("hub-unreachable")
	m.showsHub("link to the hub is down", m.hubAddress, "no drift")
	m.run("host list", "worker-0")
	m.startHub()
	m.withoutLink()
	m.run("site leave --yes")
	if out := m.run("operator list"); strings.Contains(out, "fleet:") {
		t.Error("the fleet's people remain operators")
	}
	m.run("site join --group shops") // it no longer has its order
	m.until("fleet apply $/fleet --dry-run", `ntp: ["stick.example"]`)
}

// TestHubRetiredController joins a site whose controller was installed again. The hub learns of the former CA from the
// site's report, and the next join signs it into the admission.
func TestHubRetiredController(t *testing.T) {
	m := &member{refusing: &refusing{lab: newLab(t), ctx: t.Context()}, hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	former := m.machine(0)
	m.found(m.ctx, former)
	m.startController(m.reinstalled(former))
	m.saveContext()
	m.as("ann")
	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress)
	m.startHub()
	retired := trust.Fingerprint(former.identity.Authority.Public())
	m.run("site join --group shops")
	m.until("fleet show lab -o json", string(retired))
	var membership api.FleetMembership
	err := json.Unmarshal([]byte(m.run("site join -o json")), &membership)
	if err != nil || !bytes.Contains(membership.Documents.Admission.Document, []byte(retired)) {
		t.Errorf("the admission does not name the retired CA: %v", err)
	}
	m.until("host list --site hub:lab", "controller-0")
}

// reach adds a person who has no context of the site, and removes them.
func (m *member) reach(fleetKey string) {
	m.as("bob")
	key := strings.Fields(m.run("operator key"))[0]
	m.run("! hub login https://"+m.hubAddress+" --fleet "+key, "not signed by this fleet's key")
	m.as("ann")
	m.run("fleet person add bob --role reader --group shops --key " + key)
	m.as("bob")
	m.run("hub login https://"+m.hubAddress+" --fleet "+fleetKey, "Logged in to fleet acme")
	m.until("host list --site lab", "worker-0")
	m.run("! host lock worker-0 --site lab", "operator/fleet:bob", "needs the role operator")
	m.as("ann")
	m.run("fleet person remove bob")
	if out := m.run("operator list --site hub:lab", "fleet:ann"); strings.Contains(out, "bob") {
		m.t.Error("bob remains an operator")
	}

	// A host's own certificate does not work through the hub.
	login, _ := hubclient.Load()
	text, _ := os.ReadFile(filepath.Join(m.dir, "ann/roost/operator.key"))
	ann, _ := trust.ParseKey(text)
	c, _, err := hubclient.Connect(m.ctx, login, ann, link.Route{})
	if err != nil {
		m.t.Fatal(err)
	}
	defer c.Close()
	through, err := c.Site(m.ctx, "lab")
	if err != nil {
		m.t.Fatal(err)
	}
	machine, _ := trust.NewKey(time.Now())
	site, _ := through.Client(func(c *client.Config) { c.Certificate = machine.Certificate })
	_, err = site.Enroll(m.ctx, api.Enrollment{})
	says(m.t, err, "cannot do this through the hub")
	m.run("site join --allow update,configure,people,backup")
	m.until("host list --site hub:lab", "does not allow this call")
	m.run("site join --allow update,configure,people,backup,reach")
	m.until("host list --site hub:lab", "worker-0")
}

// update rolls out a good release, one by delta that fails on the controller, and one that the site does not trust.
func (m *member) update() {
	push := func(version images.Version, signed bool) {
		p := m.realWithRoot(version, deltatest.New(m.t, version, 1).Parts[images.KindRoot], nil)
		if !signed {
			p.Signer = nil
		}
		m.shelve(p)
		m.run("fleet release push $/operator --release " + string(version))
	}
	duringCampaign := sync.OnceFunc(m.awaitRequiredUplink)
	m.controller.engine.mu.Lock()
	m.controller.engine.bad = func(v images.Version) bool { duringCampaign(); return v == "3.0" }
	m.controller.engine.mu.Unlock()
	push("2.0", true)
	m.run("! campaign start 2.0 --select gruop!=shops", "none of your sites has the label gruop")
	m.run("! campaign start 2.0 --select state!=silnet", "want planned, calling, connected")
	m.run("! campaign start 2.0 --site hub:lab", "use --select")
	m.run("campaign start 2.0 --soak 1s --wait", "may change its defaults", "continues after Ctrl-C", "1 done")
	push("3.0", true)
	m.run("! campaign start 3.0 --soak 1s --wait", "is stopped: canary lab")
	m.until("update list -o wide", "undo")
	for _, name := range []string{"worker-0", "controller-0"} {
		m.await(name, func(h *api.Host) bool { return h.Software.Running.Version == "2.0" && !h.Software.Updating() })
	}
	var updates []api.Update
	if err := json.Unmarshal([]byte(m.run("update list -o json")), &updates); err != nil ||
		updates[1].Hosts[0].Saved == 0 {
		m.t.Errorf("the worker got no delta: %v", err)
	}
	m.run("fleet operation list", "update to 2.0", "update to 3.0", "paused")
	m.run("! fleet operation wait latest", "is paused: canary lab")
	m.run("campaign abort latest")
	m.run("! fleet operation cancel latest", "it has ended")
	m.updateDespiteHub()
	push("4.0", false)
	m.run("! campaign start 4.0 --wait", "not signed")
	m.awaitSiteAlarm("hub-request-refused")
	m.run("fleet operation cancel latest", "aborted by ann")
	m.run("fleet release list", "4.0")
}

// awaitRequiredUplink waits until a failed connection no longer exempts the trial from the uplink check.
func (m *member) awaitRequiredUplink() {
	lost, cancel := context.WithCancel(m.ctx)
	cancel()
	dir := filepath.Join(m.controller.dir, "control")
	for deadline := time.Now().Add(stepLimit); time.Now().Before(deadline) && sleep.For(m.ctx, 50*time.Millisecond); {
		checked, before := control.CheckUplink(lost, dir, nil, false)
		if _, trial := control.CheckUplink(lost, dir, nil, true); checked && before == nil && trial != nil {
			return
		}
	}
	m.t.Error("the trial of a campaign does not require the uplink")
}

// updateDespiteHub turns the uplink check off for one update. Its release fails, so it lasts until it is aborted.
func (m *member) updateDespiteHub() {
	awaitCheck := func(want bool) {
		for deadline := time.Now().Add(stepLimit); ; {
			if checked, _ := m.checkUplink(); checked == want {
				return
			}
			if time.Now().After(deadline) || !sleep.For(m.ctx, 50*time.Millisecond) {
				m.t.Fatalf("the controller checks its uplink: %v, want %v", !want, want)
			}
		}
	}
	m.run("update status --wait")
	m.run("host clear controller-0")
	m.run("! update start edge:3.0 --only controller-0 --despite hub-unreachable --wait", "3.0 failed on host")
	awaitCheck(false)
	m.run("update abort")
	awaitCheck(true)
}

// configure applies a directory, and then overwrites a change that was made at the site.
func (m *member) configure() {
	m.write("fleet/fleet.yaml", "ntp: [a.example]\ndns: [192.0.2.1]\n")
	m.write("fleet/groups/shops.yaml", "ntp: [b.example]\nupdates: {rate: 2Mbit}\n")
	m.write("fleet/sites/lab.yaml", "npt: []\n")
	m.run("! fleet apply $/fleet --yes", "sites/lab.yaml", "npt")
	m.write("fleet/sites/lab.yaml", "dns: null\n")
	m.run("fleet apply $/fleet --yes --soak 1s --wait", `ntp: ["b.example"]`, "dns: null", "1 done")
	m.run("site config", "b.example", "2Mbit", "ssh-ed25519")
	m.until("fleet apply $/fleet --dry-run", "No site needs an order")
	config, err := m.admin.SiteConfig(m.ctx, 0)
	if err == nil {
		config.NTP = []string{"local.example"}
		_, err = m.admin.ConfigureSite(m.ctx, config)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	m.until("fleet apply $/fleet --dry-run", "skipped, because it has changed ntp")
	m.showsHub("is connected", "acme", "lab in shops", "drifted from it: ntp")
	m.write("fleet/sites/lab.yaml", "updates: null\n")
	m.run("! fleet apply $/fleet --yes", "cannot configure lab, because of drift")
	m.run("fleet apply $/fleet --dry-run -o json", `"sites": [`)
	m.run("! fleet apply $/fleet --select name!=lba", `none of your sites has the name "lba"`)
	m.run("! fleet apply $/fleet --select state=silent --select name=lab", "none is selected")
	m.run("fleet apply $/fleet --yes --overwrite --soak 1s --wait", "discards the site's changes of ntp", "1 done")
	if out := m.run("site config", "b.example", "192.0.2.1"); strings.Contains(out, "2Mbit") {
		m.t.Error("null has not removed the section")
	}
}

// showsHub checks the page Hub of the site's console.
func (m *member) showsHub(want ...string) {
	m.t.Helper()
	var link struct{ URL string }
	if err := json.Unmarshal([]byte(m.run("console -o json")), &link); err != nil {
		m.t.Fatal(err)
	}
	jar, _ := cookiejar.New(nil) // it cannot fail without options
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	browser := &http.Client{Jar: jar, Transport: transport}
	defer browser.CloseIdleConnections()
	response, err := browser.PostForm(link.URL, nil)
	if site, _, _ := strings.Cut(link.URL, "/enter/"); err == nil {
		response.Body.Close()
		response, err = browser.Get(site + "/hub")
	}
	if err != nil {
		m.t.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	for _, part := range want {
		if err != nil || !bytes.Contains(page, []byte(part)) {
			m.t.Errorf("the console does not show %q: %v, %s", part, err, page)
		}
	}
}

// withoutLink exchanges an order and a report as files.
func (m *member) withoutLink() {
	m.until("fleet sites", "connected") // a site that is still dialing would also be silent
	m.run("site join --offline")
	m.until("fleet sites", "silent")
	m.write("fleet/sites/lab.yaml", "ntp: [stick.example]\n")
	m.run("fleet apply $/fleet --yes --out $/stick")
	m.run("site order $/stick/lab.order")
	m.run("! site order $/stick/lab.order", "not newer")
	m.run("site config", "stick.example")
	m.run("site report $/stick/report")
	m.run("fleet import $/stick/report", "offline")
	m.run("! fleet import $/stick/report", "the hub has a newer one")
}
