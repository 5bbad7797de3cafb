package catalogue

import (
	"embed"
	"io/fs"
)

//go:embed kind.go
var sources embed.FS

// Sources returns the file that declares [Kind]. Its comments are the descriptions in the OpenAPI document.
func Sources() fs.FS { return sources }
