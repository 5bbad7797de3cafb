package recipe

import "slices"

// Values of Kernel.Firmware. Without one, a lock gets no firmware packages, and a build warns about missing files.
const (
	FirmwareAuto = "auto"
	FirmwareNone = "none"
)

// FirmwarePackages returns the sorted names of the packages that the image takes firmware, microcode and shim from.
// They are not part of RequirementsDigest, so a lock without firmware stays valid.
func (r *Recipe) FirmwarePackages() []string {
	if r.Kernel.Firmware != FirmwareAuto || r.Kernel.Flavour == "" {
		return r.ShimPackages()
	}
	packages := r.Distribution().Firmware.Packages
	names := slices.Concat(packages["all"], packages[r.Architecture], r.ShimPackages())
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(r.Exclude, func(e Exclusion) bool { return e.Name == name })
	})
}
