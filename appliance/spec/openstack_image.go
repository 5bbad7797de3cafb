package spec

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	imageProperty         = regexp.MustCompile(`^(hw_|os_|img_|trait:)[A-Za-z0-9_.:-]{1,200}$`)
	reservedImageProperty = regexp.MustCompile(`^os_(hidden$|hash_|glance)`)
)

func (i cloudImage) validate() error {
	if !slices.Contains([]string{"", "qcow2", "raw", "iso", "vmdk", "vhdx"}, i.Format) {
		return fmt.Errorf("format %q is not qcow2, raw, iso, vmdk or vhdx", i.Format)
	}
	for name, value := range i.Properties {
		switch {
		case !imageProperty.MatchString(name):
			return fmt.Errorf("property %q does not begin with hw_, os_, img_ or trait:, or has other characters "+
				"than letters, digits and _ . : -", name)
		case reservedImageProperty.MatchString(name):
			return fmt.Errorf("property %s is reserved for glance", name)
		case strings.HasPrefix(name, "hw_tpm_"):
			return fmt.Errorf("property %s needs a virtual TPM, which hypervisors do not have", name)
		case value == "" || len(value) > 255:
			return fmt.Errorf("property %s needs a value of 1 to 255 bytes", name)
		}
	}
	return nil
}
