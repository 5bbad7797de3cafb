package lock

import (
	"fmt"
	"slices"

	"roost/builder/recipe"
)

// ResolveFirmware sets l.Firmware to the recipe's firmware packages, except those that l installs and those that the
// suites do not have. It selects versions as [Resolve] does, and ignores dependencies.
func (l *Lock) ResolveFirmware(r *recipe.Recipe, index *Index, keep *Lock) error {
	u, err := newUniverse(r, index, keep)
	if err != nil {
		return err
	}
	l.Firmware = nil
	installed := slices.Collect(l.Packages())
	for _, name := range r.FirmwarePackages() {
		isInstalled := slices.ContainsFunc(installed, func(p Package) bool { return p.Name == name })
		if isInstalled || len(u.versions[name]) == 0 {
			continue
		}
		p := u.candidate(name)
		if p == nil {
			return fmt.Errorf("cannot resolve %s: %s", r.Source(),
				u.unknown(recipe.Package{Name: name, At: r.Kernel.At}))
		}
		l.Firmware = append(l.Firmware, Pin(p))
	}
	if name := l.missingShim(r); name != "" {
		return fmt.Errorf("cannot resolve %s: boot: shim needs Debian's package %s, which is excluded or not in "+
			"the suites", r.Source(), name)
	}
	return l.validate()
}

// missingShim returns a package of the recipe's shim that l does not have, or "".
func (l *Lock) missingShim(r *recipe.Recipe) string {
	for _, name := range r.ShimPackages() {
		if !slices.ContainsFunc(l.All(), func(p Package) bool { return p.Name == name }) {
			return name
		}
	}
	return ""
}

// All returns the installed packages, followed by the firmware packages.
func (l *Lock) All() []Package { return append(slices.Collect(l.Packages()), l.Firmware...) }
