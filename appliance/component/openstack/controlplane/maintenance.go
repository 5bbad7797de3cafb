package controlplane

import (
	_ "embed"
	"strings"

	"roost/appliance/component/openstack/deployment"
)

//go:embed orphans.sh
var orphanScript string

// orphanScriptPath is the path of the script that removes orphaned volumes.
const orphanScriptPath = deployment.RunDir + "/forgotten.sh"

// maintainedProjects returns the projects whose databases need maintenance besides schema migrations. A release may
// leave rows in an old format that the next schema rejects, and two projects never purge soft-deleted rows.
func maintainedProjects() []string { return []string{"nova", "cinder", "placement"} }

func maintenanceUnitOf(user string) string { return "openstack-" + user + "-upkeep.service" }

// maintenance returns the service that does this work 15 minutes after each start, and then weekly. Soft-deleted rows
// are kept for 30 days. Nothing waits for it: failures are logged to the journal and retried.
func (l layout) maintenance(user string) deployment.Service {
	manage := "/usr/bin/" + user + "-manage --config-file=%d/" + user + ".conf db "
	work := []string{"sleep 15m", "while :", "do " + manage + "online_data_migrations"}
	switch user {
	case "nova":
		work = append(work, manage+"archive_deleted_rows --all-cells --until-complete --purge "+
			`--before "$$(date -d "30 days ago" +%%F)"`)
	case "cinder":
		work = append(work, manage+"purge 30")
		if l.Ceph != nil {
			work = append(work, "/bin/sh /"+orphanScriptPath+" /"+deployment.CephConf+" %d/cinder.keyring")
		}
	}
	u := worker(maintenanceUnitOf(user), user, "/bin/sh")
	if user == "cinder" {
		u = l.useCeph(u, user)
	}
	u.Exec = []string{"/bin/sh", "-c", "'" + strings.Join(append(work, "sleep 7d", "done"), "; ") + "'"}
	u.Lines = append(u.Lines, "Nice=19", "IOSchedulingClass=idle")
	return u
}
