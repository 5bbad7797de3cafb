// Package reference documents the files that operators edit: the site file, the site configuration and the host
// configuration. It produces JSON Schemas for editors, the reference page and the field lists in the command's help.
//
// Everything is derived from the comments and tags of the types in packages spec and trust. The schemas check names,
// types, enums and ranges. Rules that involve several fields or the state of the site are checked only by Roost.
package reference

import (
	"io/fs"
	"reflect"

	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images/schema"
)

// SiteFileSchema returns the JSON Schema of site.yaml.
func SiteFileSchema() ([]byte, error) { return marshal(siteFile()) }

// SiteConfigSchema returns the JSON Schema of the file that roost site config reads and writes.
func SiteConfigSchema() ([]byte, error) { return marshal(siteConfig()) }

// HostConfigSchema returns the JSON Schema of the file that roost host config reads and writes.
func HostConfigSchema() ([]byte, error) { return marshal(hostConfig()) }

func siteFile() (*schema.Schema, error) { return describe[trust.SiteFile]("Roost site file") }
func siteConfig() (*schema.Schema, error) {
	return describe[spec.SiteConfig]("Roost site configuration")
}
func hostConfig() (*schema.Schema, error) { return describe[spec.Config]("Roost host configuration") }

func describe[T any](title string) (*schema.Schema, error) {
	return schema.Document(reflect.TypeFor[T](), title, schema.Options{
		Sources: []fs.FS{spec.Sources(), trust.Sources()},
		Strict:  true,
		Types: map[reflect.Type]*schema.Schema{
			reflect.TypeFor[spec.CPUs]():  {Types: []string{"string", "integer"}},
			reflect.TypeFor[spec.Count](): {Types: []string{"string", "integer"}},
		},
	})
}

func marshal(s *schema.Schema, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return schema.Marshal(s)
}
