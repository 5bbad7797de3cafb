package site

import (
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/linux/linuxtest"
)

// TestHubPlan shows what only the site knows in the plan of a fleet.
func TestHubPlan(t *testing.T) {
	s, _ := newRollout(t)
	m := &member{refusing: s, hubDir: filepath.Join(s.dir, "hub"), hubAddress: linuxtest.Port(t)}
	m.as("ann")
	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress)
	m.startHub()
	in := func(d time.Duration) string { return s.now().UTC().Add(d).Format("15:04") }
	m.run("site config set updates.rate=2Mbit updates.window.from=" + in(6*time.Hour) + " updates.window.to=" +
		in(9*time.Hour))
	m.run("update start edge:2.0 --only worker-0", "waiting for the update window")
	m.run("site join --group shops", "connected")
	m.until("host list --site hub:lab", "controller-0")
	const plan = "fleet apply $/fleet --dry-run"
	m.write("fleet/fleet.yaml", "updates: {window: null}\n")
	m.omits(plan, "2Mbit", `removes the site's updates.window.from: "`, "no longer waits for its window")
	m.write("fleet/fleet.yaml", "updates:\ndns: [192.0.2.53]\n")
	m.run(plan, "updates has no value", `removes the site's updates.rate: "2Mbit"`, "systemd-resolved")
	m.write("fleet/fleet.yaml", "proxy: {url: 'http://controller-0:3128'}\n")
	m.run("! "+plan, "it is on controller controller-0")
	m.run("! fleet apply $/fleet --yes", "lab refuses its order")
	m.run(plan+" --skip-validation", "refused: ")
}
