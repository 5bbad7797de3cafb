package site

import "testing"

// TestHubPlan shows what only the site knows in the plan of a fleet.
func TestHubPlan(t *testing.T) {
	m, _ := newFleet(t)
	m.startSite()
	m.run("site config set updates.window.from=22:00 updates.window.to=04:00 updates.rate=2Mbit")
	m.run("site join --group shops", "connected")
	m.until("host list --site hub:lab", "controller-0")
	const plan = "fleet apply $/fleet --dry-run"
	m.write("fleet/fleet.yaml", "updates: {window: null}\n")
	m.omits(plan, "2Mbit", `removes the site's updates.window.from: "22:00"`)
	m.write("fleet/fleet.yaml", "updates:\ndns: [192.0.2.53]\n")
	m.run(plan, "updates has no value", `removes the site's updates.rate: "2Mbit"`, "systemd-resolved")
	m.write("fleet/fleet.yaml", "proxy: {url: 'http://controller-0:3128'}\n")
	m.run("! "+plan, "it is on controller controller-0")
	m.run("! fleet apply $/fleet --yes", "lab refuses its order")
	m.run(plan+" --skip-validation", "refused: ")
}
