package spec

import (
	"fmt"
	"regexp"
	"slices"
)

var addonName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,47}$`)

// Addons returns the names of all kernel add-ons that the configuration needs: the selected ones, and the one that
// isolates CPUs.
func (s *Shared) Addons() []string {
	name := s.CPU.IsolationAddon()
	if name == "" || slices.Contains(s.KernelAddons, name) {
		return s.KernelAddons
	}
	return append(slices.Clone(s.KernelAddons), name)
}

// validateAddons checks the form of the names. The site compares them with each host's release.
func (s *Shared) validateAddons() error {
	for i, name := range s.KernelAddons {
		if !addonName.MatchString(name) {
			return fmt.Errorf("cannot use %q (kernelAddons): want the name of an add-on, not a kernel argument; "+
				"roost image inspect lists those of a release", name)
		}
		if slices.Contains(s.KernelAddons[:i], name) {
			return fmt.Errorf("cannot use %q (kernelAddons) twice: remove one", name)
		}
	}
	return nil
}
