package packer

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/fleet/tree"
	"roost/appliance/spec/patch"
)

// Variants returns the settings with which sites get the entry's package. In a fleet's directory, the files of groups
// and sites may enable further images. The directory does not record the group of a site, so each is tried.
func (e *Entry) Variants() ([]Variant, error) {
	dir, own := fleetPath(e.File)
	if dir == "" {
		return []Variant{{e.Name, e.application, e.File}}, nil
	}
	files, err := tree.Read(os.DirFS(dir))
	if err != nil {
		return nil, fmt.Errorf("cannot read the fleet's directory %s: %w", dir, err)
	}
	for path := range files {
		if e.fieldsIn(files, path) == nil {
			delete(files, path)
		}
	}
	var list []Variant
	seen := map[string]bool{}
	for _, group := range namesIn(files, "groups/") {
		for _, site := range namesIn(files, "sites/") {
			sources := strings.Fields(files.Sources(group, site))
			a, err := applicationIn(files.For(group, site), e.Name)
			if err != nil {
				return nil, err
			}
			key, _ := json.Marshal(a) // it was decoded from JSON
			if a != nil && e.decides(files, own, sources) && !seen[string(key)] {
				seen[string(key)] = true
				list = append(list, Variant{e.Name, *a, strings.Join(sources, " and ")})
			}
		}
	}
	if len(list) == 0 {
		return []Variant{{e.Name, e.application, e.File}}, nil
	}
	return list, nil
}

// fleetPath returns the fleet's directory and the path in it, if a file has a name that such a directory uses.
func fleetPath(file string) (dir, path string) {
	absolute, _ := filepath.Abs(file) // the file was read
	dir, name := filepath.Split(absolute)
	switch parent := filepath.Base(dir); {
	case (parent == "groups" || parent == "sites") && filepath.Ext(name) == ".yaml":
		dir = filepath.Dir(filepath.Clean(dir))
		if _, err := os.Stat(filepath.Join(dir, "fleet.yaml")); err == nil {
			return dir, parent + "/" + name
		}
	case name == "fleet.yaml":
		return filepath.Clean(dir), name
	}
	return "", ""
}

// namesIn returns "", and the names of the groups or sites that have a file.
func namesIn(files tree.Tree, dir string) []string {
	names := []string{""}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if name, ok := strings.CutPrefix(path, dir); ok {
			names = append(names, strings.TrimSuffix(name, ".yaml"))
		}
	}
	return names
}

// fieldsIn returns the fields that one file sets for the application, or nil.
func (e *Entry) fieldsIn(files tree.Tree, path string) patch.Object {
	applications, _ := tree.Tree{"fleet.yaml": files[path]}.For("", "")["applications"].(patch.Object)
	fields, _ := applications[e.Name].(patch.Object)
	return fields
}

// decides reports whether a file is among the sources of a site, and no later one names a package.
func (e *Entry) decides(files tree.Tree, own string, sources []string) bool {
	at := slices.Index(sources, own)
	return at >= 0 && !slices.ContainsFunc(sources[at+1:], func(path string) bool {
		return e.fieldsIn(files, path)["package"] != nil
	})
}
