package site

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
)

// relay forwards connections from a new port to the hub, and returns its URL. It closes new connections while blocked
// returns true, and keeps the existing ones, as a wrong name server or proxy does.
func (m *member) relay(blocked func() bool) string {
	listener, err := net.Listen("tcp", linuxtest.Port(m.t))
	if err != nil {
		m.t.Fatal(err)
	}
	var running sync.WaitGroup
	m.t.Cleanup(func() { listener.Close(); running.Wait() })
	forward := func(near net.Conn) {
		defer near.Close()
		if blocked() {
			return
		}
		far, err := net.Dial("tcp", m.hubAddress)
		if err != nil {
			return
		}
		defer context.AfterFunc(m.t.Context(), func() { far.Close() })()
		running.Go(func() { io.Copy(far, near); far.Close() })
		io.Copy(near, far)
	}
	running.Go(func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			running.Go(func() { forward(near) })
		}
	})
	return "https://" + listener.Addr().String()
}

// runController starts a site whose controller applies its configuration.
func (m *member) runController(controller *machine) {
	m.controller = controller
	m.found(m.ctx, controller)
	m.startController(controller)
	m.saveContext()
	ended := make(chan error, 1)
	go func() { ended <- controller.run(m.ctx) }()
	m.t.Cleanup(func() {
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			m.t.Error(err)
		}
	})
	m.await("controller-0", serving)
}

func (m *member) changeSite(change func(*spec.SiteConfig)) {
	m.t.Helper()
	c, err := m.admin.SiteConfig(m.ctx, 0)
	if err == nil {
		change(c)
		_, err = m.admin.ConfigureSite(m.ctx, c)
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *member) changeController(change func(*spec.Config)) {
	m.t.Helper()
	c, err := m.admin.Config(m.ctx, "controller-0")
	if err == nil {
		change(c)
		_, err = m.admin.Configure(m.ctx, "controller-0", c)
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

// TestHubTrial cuts the path to the hub by each kind of change.
func TestHubTrial(t *testing.T) {
	const good, typo, wrongDNS = "http://proxy.example:3128", "http://proxy.example:3182", "192.0.2.53"
	m := &member{refusing: &refusing{lab: newLab(t), ctx: t.Context()}, hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.trial = time.Millisecond
	controller := m.machine(0)
	applied := func() *spec.Config {
		c, _ := config.Committed(linux.ReadOnly(filepath.Join(controller.dir, "state")).Read)
		return c
	}
	var strict atomic.Bool // the network accepts only the right settings
	blocked := func() bool {
		c := applied()
		return strict.Load() && (c.Proxy != nil && (c.Proxy.URL == typo || c.Proxy.Password != "pw-one") ||
			slices.Contains(c.DNS, wrongDNS))
	}
	url := m.relay(blocked)
	m.runController(controller)
	m.as("ann")
	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url " + url)
	m.startHub()
	m.run("site join --group shops")
	m.awaitUplink("")
	undone := func(fields string) {
		t.Helper()
		m.until("site membership", "has undone a change of "+fields+":")
		m.await("controller-0", func(h *api.Host) bool { // else the next change is tested with the undone one
			c, err := m.admin.Config(m.ctx, h.ID)
			return err == nil && h.Config == c.Revision && !blocked()
		})
		m.until("host list --site hub:lab", "controller-0")
	}
	strict.Store(true)

	m.changeController(func(c *spec.Config) { c.DNS = []string{wrongDNS} }) // before the site has a revision
	undone("dns")
	m.omits("host config controller-0", wrongDNS)
	m.awaitSiteAlarm("change-undone")
	m.showsHub("has undone a change of dns")

	m.changeSite(func(c *spec.SiteConfig) { c.Proxy = &spec.Proxy{URL: good, Username: "u", Password: "pw-one"} })
	m.until("audit", "confirm change of proxy")
	m.omits("site membership", "undone")
	m.changeSite(func(c *spec.SiteConfig) {
		c.Proxy = &spec.Proxy{URL: typo, Username: "u", Password: "pw-two"}
		c.NTP = []string{"kept.example"}
	})
	undone("proxy")
	m.omits("site config", "overrides", good, "kept.example")

	// A restore brings back a name server that has stopped working since.
	strict.Store(false)
	m.changeSite(func(c *spec.SiteConfig) { c.DNS = []string{wrongDNS} })
	m.until("audit", "confirm change of dns")
	var backup bytes.Buffer
	if err := m.admin.Backup(m.ctx, &backup); err != nil {
		t.Fatal(err)
	}
	m.changeSite(func(c *spec.SiteConfig) {
		c.DNS = nil
		c.SearchDomains = []string{"a.example"}
	})
	m.until("audit", "confirm change of dns, searchDomains")
	strict.Store(true)
	if _, err := m.admin.Restore(m.ctx, &backup, ""); err != nil {
		t.Fatal(err)
	}
	m.stop()
	m.startController(controller)
	undone("dns, searchDomains")

	// An order changes only the password, which the hub cannot read.
	order := func(password string) {
		m.write("fleet/fleet.yaml", "proxy: {url: '"+good+"', username: u, password: "+password+"}\n")
	}
	order("pw-one")
	m.omits("fleet apply $/fleet --yes --soak 1s --wait", "pw-one", "passwords: sealed", "1 done")
	m.until("fleet apply $/fleet --dry-run", "No site needs an order")
	order("pw-two")
	m.run("fleet apply $/fleet --yes --out $/stick", "passwords: changed")
	var documents api.FleetDocuments
	text, _ := os.ReadFile(filepath.Join(m.dir, "stick/lab.order"))
	if json.Unmarshal(text, &documents) != nil || bytes.Contains(documents.Order.Document, []byte("pw-two")) {
		t.Errorf("the order is %s", text)
	}
	m.run("! fleet apply $/fleet --yes --soak 1s --wait", "could not reach the hub")
	undone("proxy")
}

// TestHubUndoToInvalidValues returns to values that an earlier release has stored, and that a change could not set.
func TestHubUndoToInvalidValues(t *testing.T) {
	const stub, local = "127.0.0.53", "http://localhost:3128"
	m := &member{refusing: &refusing{lab: newLab(t), ctx: t.Context()}, hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.trial = time.Millisecond
	m.file.Config.DNS = []string{stub}
	m.file.Config.Proxy = &spec.Proxy{URL: local}
	m.runController(m.machine(0))
	url := m.relay(func() bool {
		c, err := m.admin.Config(m.ctx, "controller-0")
		return err != nil || !slices.Equal(c.DNS, []string{stub}) || c.Proxy.URL != local
	})
	m.as("ann")
	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url " + url)
	m.startHub()
	m.run("site join --group shops")
	m.awaitUplink("")
	undone := func(fields string) {
		t.Helper()
		m.until("site membership", "change of "+fields)
		m.run("site membership", "has undone")
		m.run("site config", stub, local)
		m.run("host config controller-0", stub, local)
	}
	m.run("host config set controller-0 dns=192.0.2.53")
	undone("dns")
	m.run("site config set dns=192.0.2.53 proxy.url=http://proxy.example:3128")
	undone("dns, proxy")

	m.write("fleet/fleet.yaml", "proxy: {url: 'http://proxy.example:3128'}\nntp: [order.example]\n")
	m.omits("! fleet apply $/fleet --yes --wait", "cannot roll it back", "could not reach the hub")
	m.omits("site config", "order.example", local)
}

// TestHubTrialInPlan announces a trial only for a change that gets one.
func TestHubTrialInPlan(t *testing.T) {
	const trial = "The change of dns is a trial"
	m, _ := newFleet(t)
	m.startSite()
	m.omits("site config set dns=192.0.2.53 --dry-run", "trial")
	m.run("site join --group shops")
	m.awaitUplink("")
	m.run("site config set dns=192.0.2.53 ntp=a.example --dry-run", trial, "10 minutes")
	m.run("host config set controller-0 dns=192.0.2.53 --dry-run", trial)
	m.omits("site config set ntp=a.example --dry-run", "trial")
	var backup bytes.Buffer
	if err := m.admin.Backup(m.ctx, &backup); err != nil {
		t.Fatal(err)
	}
	m.write("lab.backup", backup.String())
	m.omits("site restore $/lab.backup --dry-run", "trial")
	m.run("site config set dns=192.0.2.53 --site hub:lab", trial)
	m.run("host config set controller-0 searchDomains=a.example")
	out := m.run("site restore $/lab.backup --dry-run", "The change of dns, searchDomains is a trial")
	if strings.Count(out, "is a trial") != 1 {
		t.Error("the plan of a restore does not announce the trial once")
	}
	m.run("site join --offline")
	m.omits("site config set dns=192.0.2.54 --dry-run", "trial")
	m.omits("site restore $/lab.backup --dry-run", "trial", "dns")
}
