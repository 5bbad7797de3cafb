package trust

import (
	"embed"
	"io/fs"
)

//go:embed site.go
var sources embed.FS

// Sources returns the file that declares [SiteFile]. Package schema reads its comments.
func Sources() fs.FS { return sources }
