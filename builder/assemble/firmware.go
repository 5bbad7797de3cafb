package assemble

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/builder/firmware"
	"roost/builder/recipe"
	"roost/builder/tree"
)

// addFirmware copies the selected files of the lock's firmware packages into t, and adds the packages that have any to
// the list. A file of an installed package takes precedence.
func (a *assembly) addFirmware(t tree.Tree, s firmware.Selection, list []Installed) (tree.Tree, []Installed, error) {
	d := t.Draft()
	for _, l := range a.firmware {
		files, err := l.firmwareFiles(s, a.Recipe.ShimFiles())
		if err != nil {
			return t, nil, fmt.Errorf("cannot read the firmware of %s: %w", l.Name, err)
		}
		p := Installed{Name: l.Name, Version: string(l.Version), Architecture: l.Architecture}
		p.Source, p.SourceVer = sourceOf(l.control)
		for _, e := range files {
			if _, exists, _ := d.Resolve(e.Path); exists {
				continue
			}
			if err := d.Put(e); err != nil {
				return t, nil, fmt.Errorf("cannot add the firmware of %s: %w", l.Name, err)
			}
			p.Files = append(p.Files, e.Path)
		}
		if len(p.Files) > 0 {
			list = append(list, p)
		}
	}
	slices.SortStableFunc(list, func(x, y Installed) int { return strings.Compare(x.Name, y.Name) })
	t, err := d.Tree()
	return t, list, err
}

// firmwareFiles returns the selected files of a package and, if there are any, its license.
func (l *layer) firmwareFiles(s firmware.Selection, shim []string) ([]tree.Entry, error) {
	d := l.files.Draft()
	if _, unmerged := d.Lookup("/lib/firmware"); unmerged { // before Debian 13
		if err := d.Move("/lib/firmware", firmware.Dir); err != nil {
			return nil, err
		}
	}
	t, err := d.Tree()
	if err != nil {
		return nil, err
	}
	files, _ := s.Files(t)
	for _, path := range shim {
		if e, ok := t.Lookup(path); ok {
			files = append(files, e)
		}
	}
	if license, ok := t.Lookup("/usr/share/doc/" + l.Name + "/copyright"); ok && len(files) > 0 {
		files = append(files, license)
	}
	return files, nil
}

// firmwareWarnings names the drivers whose firmware is not in t, each with its first missing file.
func (a *assembly) firmwareWarnings(t tree.Tree, s firmware.Selection) []string {
	_, missing := s.Files(t)
	if len(missing) == 0 || a.Recipe.Kernel.Firmware == recipe.FirmwareNone {
		return nil
	}
	var list []string
	for _, module := range slices.Sorted(maps.Keys(missing)) {
		files := missing[module][0]
		if more := len(missing[module]) - 1; more > 0 {
			files += fmt.Sprintf(" and %d more", more)
		}
		list = append(list, module+" ("+files+")")
	}
	fix := "add the packages that have the files, or drop the files in kernel.firmwareFiles"
	switch {
	case a.Recipe.Kernel.Firmware == "":
		fix = "set kernel.firmware to auto and run roost lock, or set it to none"
	case len(a.Lock.Firmware) == 0 && len(a.Recipe.FirmwarePackages()) > 0:
		fix = "run roost lock to add it"
	}
	return []string{"drivers are missing firmware: " + strings.Join(list, ", ") + "; " + fix}
}
