package site

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/linuxtest"
	"roost/images/sleep"
)

// TestSiteWithoutCopyElsewhere enables a component on a new site, whose controller has backups only on its own disk. A
// hub then takes the site's own backups, but not its data.
func TestSiteWithoutCopyElsewhere(t *testing.T) {
	m := &member{refusing: newRefusing(t), hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.saveContext()
	m.as("ann")
	m.run("site config set kubernetes={}", "Kubernetes will have no backups", "roost backup setup")
	m.awaitSiteAlarm("backup-old")
	m.awaitSiteAlarm("data-backup-missing")
	m.run("site status", "none; run roost backup setup")

	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress)
	m.startHub()
	m.run("site join --group shops")
	m.until("fleet backups lab", ".backup")
	isOld := func(a api.Alarm) bool { return a.Kind == "backup-old" && a.State != api.Cleared }
	for deadline := time.Now().Add(stepLimit); ; {
		alarms, _, err := m.admin.Alarms(m.ctx, true)
		m.check(err)
		if !slices.ContainsFunc(alarms, isOld) {
			break
		}
		if time.Now().After(deadline) || !sleep.For(m.ctx, 50*time.Millisecond) {
			t.Fatal("the backup at the hub does not count")
		}
	}
	m.awaitSiteAlarm("data-backup-missing")
}
