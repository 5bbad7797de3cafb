package api

import (
	"embed"
	"io/fs"
)

//go:embed administration.go alarm.go authority.go backup.go certificate.go component.go config.go controllers.go
//go:embed enrollment.go health.go host.go inventory.go journal.go member.go overview.go problem.go receiver.go
//go:embed release.go restart.go restore.go service.go site.go software.go ticket.go
var sources embed.FS

// Sources returns the files that declare the package's JSON types. Their comments are the descriptions in the OpenAPI
// document.
func Sources() fs.FS { return sources }
