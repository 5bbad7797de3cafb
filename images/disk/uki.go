package disk

import "strings"

// HiddenUKI is the file name prefix that systemd-boot ignores in EFI/Linux, because it reserves the prefix for its own
// entries (config_load_type2_entries in boot.c of systemd 257).
const HiddenUKI = "auto-"

// UKIName returns the file name of a release's UKI on the EFI system partition, without boot counters and ".efi".
func UKIName(recipe, version string) string {
	name := recipe + "_" + version
	if strings.HasPrefix(name, HiddenUKI) {
		return "_" + name // recipe names cannot start with '_'
	}
	return name
}
