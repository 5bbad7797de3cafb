// Package recipes embeds the recipes that ship with the roost command: the recipes and their locks, the parts that
// they include, the archive's public keys, the checksums of the locked Go toolchains, and the table of user and group
// IDs that all images share.
package recipes

import (
	"embed"
	"io/fs"
)

//go:embed *.yaml *.lock toolchains.sum parts keys
var files embed.FS

// FS returns the shipped files. Recipes refer to them with the prefix "roost:".
func FS() fs.FS { return files }
