package site

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/linux/linuxtest"
	"roost/images/sleep"
)

// TestHubMove moves the hub to a mistyped URL, and then to one that the site cannot reach at first.
func TestHubMove(t *testing.T) {
	m, _ := newFleet(t)
	m.startSite()
	m.run("site join --group shops")
	const change = "hub charter --fleet-key $/fleet.key --yes"
	var blocked atomic.Bool
	old := " --url https://" + m.hubAddress
	typo := " --url https://" + linuxtest.Port(t)
	next := " --url " + m.relay(blocked.Load)
	m.run("! "+change+next, "keep a present URL")
	m.run(change+old+typo, "Warning: cannot reach the hub")
	m.run("! "+change+typo, "keep a present URL")
	m.until("fleet show lab", "the present one")

	m.stop()
	m.run(change + old + next)
	m.run("! "+change+next, "has not reached lab", "--force")
	m.run("fleet show lab", "but the fleet has")
	m.run(change + next + " --force")
	blocked.Store(true)
	m.startController(m.controller)
	m.awaitSiteAlarm("hub-url-outdated")
	m.run("site membership", "former URLs", m.hubAddress)
	m.awaitUplink("")
	blocked.Store(false)
	m.awaitOmits("site membership", "former URLs")
	m.until("fleet show lab", "the present one")
}

// awaitOmits repeats a command until it succeeds without printing a text.
func (m *member) awaitOmits(line, absent string) {
	m.t.Helper()
	for deadline := time.Now().Add(stepLimit); ; {
		out, err := m.try(line)
		if err == nil && !strings.Contains(out, absent) {
			return
		}
		if time.Now().After(deadline) || !sleep.For(m.ctx, 100*time.Millisecond) {
			m.t.Fatalf("roost %s keeps printing %q:\n%s", line, absent, out)
		}
	}
}
