package api

import (
	"embed"
	"io/fs"
)

//go:embed administration.go alarm.go authority.go backup.go ceph_data.go ceph_monitor.go certificate.go
//go:embed component.go config.go controllers.go enrollment.go health.go host.go inventory.go journal.go
//go:embed isolation.go kubernetes.go link.go member.go overview.go placement.go problem.go receiver.go
//go:embed release.go restart.go restore.go service.go shutdown.go site.go software.go ticket.go undo.go
//go:embed bmc.go ceph_full.go cloud.go cloud_databases.go fence.go group.go guard.go poll.go usage.go workload.go
//go:embed ceph_upgrade.go rollout.go staging.go
//go:embed campaign.go fleet.go fleet_link.go hub.go
var sources embed.FS

// Sources returns the files that declare the package's JSON types. Their comments are the descriptions in the OpenAPI
// document.
func Sources() fs.FS { return sources }
