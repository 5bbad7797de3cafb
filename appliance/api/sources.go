package api

import (
	"embed"
	"io/fs"
)

// Tests must not be embedded, because programs are cached by their other sources. go:embed cannot exclude files, so
// each pattern matches the names that differ from *_test.go in one position.
// The first letter excludes editors' lock files.
//
//go:embed [a-z]*[^_]????.go [a-z]*[^t]???.go [a-z]*[^e]??.go [a-z]*[^s]?.go [a-z]*[^t].go
var sources embed.FS

// Sources returns the package's Go files, except tests. Their comments are the descriptions in the OpenAPI document
// and other schemas.
func Sources() fs.FS { return sources }
