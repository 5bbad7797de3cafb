package pxe

import (
	"fmt"
	"io"
	"strings"

	"roost/images/uki"
)

// script returns the iPXE script for a BIOS machine, which cannot start a UKI and loads its kernel and initrd instead.
func script(base string, o *Offer, image *uki.Image) io.ReadSeeker {
	return strings.NewReader(fmt.Sprintf(`#!ipxe
echo Roost: starting %s %s for discovery; installing it will need UEFI
kernel %s %s || goto failed
initrd --name initrd %s || goto failed
boot || goto failed
:failed
echo Roost: cannot load %s %s, trying again in 10 s
sleep 10
reboot
`, o.Name, o.Version, base+routeKernel(o), commandLine(image), base+routeInitrd(o), o.Name, o.Version))
}

// chain returns the iPXE script for a UEFI machine. If the UKI were started by its URL alone, it would receive its own
// name as arguments. With Secure Boot off, systemd-stub 257 uses the arguments as the entire command line, so the root
// hash would be missing. The script therefore passes the embedded command line, after a name that the kernel treats as
// a parameter of an unknown module. With Secure Boot on, the stub ignores both. If the script fails, the firmware
// tries its next boot option.
func chain(base string, o *Offer, image *uki.Image) io.ReadSeeker {
	return strings.NewReader(fmt.Sprintf(`#!ipxe
echo Roost: starting %s %s
chain --name roost.uki %s %s
`, o.Name, o.Version, base+routeUKI(o), commandLine(image)))
}

func commandLine(image *uki.Image) string {
	line, err := image.CommandLine()
	if err != nil {
		return "" // uki.Open has checked it
	}
	return line
}
