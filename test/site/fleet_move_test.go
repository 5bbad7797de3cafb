package site

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/linux/linuxtest"
)

// TestFleetMove moves a site through its hub to the fleet of other people, who return it.
func TestFleetMove(t *testing.T) {
	m, login := newFleet(t)
	m.runController(m.machine(0))
	m.run("site join --group shops --heartbeat 20s")
	m.write("fleet/fleet.yaml", "ntp: [acme.example]\n")
	m.run("fleet apply $/fleet --yes --soak 1s --wait")

	// Only cat is an admin of the next fleet. The command connects to its hub before a move begins, and the site after.
	next := &member{refusing: m.refusing, hubDir: filepath.Join(m.dir, "next"), hubAddress: linuxtest.Port(t)}
	var blocked atomic.Bool
	url := next.relay(func() bool {
		if !blocked.Load() {
			return false
		}
		own, err := m.admin.Membership(m.ctx)
		return err != nil || own.MovingTo != ""
	})
	ann := m.keyOf("ann")
	cat := m.keyOf("cat")
	m.as("cat")
	words := strings.Fields(m.run("hub init $/next --name zenith --admin cat --fleet-key $/next.key --url " + url))
	next.startHub()
	target := url + " --fleet " + words[len(words)-1]
	move := "site join --site hub:lab --as depot --move-to " + target
	back := strings.Replace(login, "hub login", " --move-to", 1)
	m.as("ann")
	m.run("! "+move+" --yes", "not an admin in the charter of fleet zenith")
	m.run("! site join --yes"+back, "already in this fleet")
	m.run("fleet person add cat --role operator --group shops --key " + cat)
	m.as("cat")
	m.run(login)
	m.until("site membership --site hub:lab", "acme")
	m.run("! "+move+" --yes", "needs the role admin")
	m.as("ann")
	m.run("fleet person add cat --role admin --group shops --key " + cat)
	m.as("cat")
	m.run("! "+move, "--yes")
	m.until(move+" --yes --allow update", "--force")
	m.run("hub login " + target)
	m.run("! fleet show depot", "cannot find")
	m.run("! site join", "--move-to")
	m.run(login)

	blocked.Store(true)
	restart := func(deadline time.Duration) {
		m.stop()
		blocked.Store(false)
		m.trial = deadline
		m.startController(m.controller)
	}
	m.run("! "+move+" --yes --wait=1s", "has not moved yet")
	m.until("site membership --site hub:lab", "cannot reach the hub")
	m.showsHub("moves to fleet zenith")
	next.stopHub()
	restart(time.Nanosecond)
	m.awaitSiteAlarm("fleet-move-failed")
	m.until("site membership --site hub:lab", "given up its move to fleet zenith")
	m.run("operator list", "fleet:bob")
	next.startHub()
	m.run("! "+move+" --yes", "given up", "remains in its fleet")

	// The trial continues after a restart, without the former hub.
	restart(0)
	m.until("site membership --site hub:lab", "acme")
	blocked.Store(true)
	m.run("! "+move+" --yes --wait=1s --group mills", "has not moved yet")
	m.stopHub()
	restart(0)
	m.run("hub login " + target)
	m.until("site membership --site hub:depot", "zenith")
	m.omits("site membership", "move", "mills", "20s")
	m.omits("operator list", "fleet:bob", "fleet:cat")
	m.run("site config", "acme.example")
	m.until("fleet backups depot", ".backup")
	m.run("audit -o json", "begin move to fleet zenith", "undo move to fleet zenith", "confirm move to fleet zenith")
	m.write("fleet/fleet.yaml", "ntp: [zenith.example]\n")
	m.run("fleet apply $/fleet --yes --soak 1s --wait", "1 done")

	m.run("fleet person add ann --role admin --all-groups --key " + ann)
	m.startHub()
	m.as("ann")
	m.run("fleet remove lab --yes")
	m.run("hub login " + target)
	m.until("site membership --site hub:depot", "zenith")
	m.run("site join --site hub:depot --as lab --yes --wait"+back, "has moved", "fleet remove depot", "acme")
	m.until("fleet show depot", "silent")
	m.run(login)
	m.until("operator list --site hub:lab", "fleet:bob")
}
