package recipe

import "roost/images"

// Values of Recipe.Boot. The default is BootDirect.
const (
	BootDirect = "direct"
	BootShim   = "shim"
)

// ShimPackages returns the sorted names of Debian's packages with ShimFiles. Like firmware packages, they are not
// installed, because they depend on GRUB.
func (r *Recipe) ShimPackages() []string {
	if r.Boot != BootShim {
		return nil
	}
	return []string{"shim-helpers-" + r.Architecture + "-signed", "shim-signed"}
}

// ShimFiles returns the paths of shim and MokManager, or nil if the image boots without them.
func (r *Recipe) ShimFiles() []string {
	if r.Boot != BootShim {
		return nil
	}
	suffix := images.ArchitectureOf(r.Architecture).EFI + ".efi.signed"
	return []string{"/usr/lib/shim/shim" + suffix, "/usr/lib/shim/mm" + suffix}
}
