package images

import (
	"embed"
	"io/fs"
)

//go:embed declaration.go
var sources embed.FS

// Sources returns the files that declare the package's types in the REST API. Package schema reads their comments.
func Sources() fs.FS { return sources }
