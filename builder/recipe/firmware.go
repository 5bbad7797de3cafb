package recipe

import "slices"

// Values of Kernel.Firmware. Without one, a lock gets no firmware packages, and a build warns about missing files.
const (
	FirmwareAuto = "auto"
	FirmwareNone = "none"
)

// FirmwarePackages returns the sorted names of the packages that the image takes firmware and microcode from. They are
// not part of RequirementsDigest, so a lock without them stays valid.
func (r *Recipe) FirmwarePackages() []string {
	if r.Kernel.Firmware != FirmwareAuto || r.Kernel.Flavour == "" {
		return nil
	}
	packages := r.Distribution().Firmware.Packages
	names := slices.Concat(packages["all"], packages[r.Architecture])
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(r.Exclude, func(e Exclusion) bool { return e.Name == name })
	})
}
