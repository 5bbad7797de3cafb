package images_test

import (
	"strings"
	"testing"

	"roost/images"
	"roost/images/imagestest"
)

func TestCheckAddonArgument(t *testing.T) {
	for _, s := range strings.Fields(`nosmt iommu=pt isolcpus=managed_irq,2-7 8250.nr_uarts=8 nvidia.NVreg_X=1
		vfio-pci.ids=8086:10ed init_on_free=1 panic_on_warn console=ttyS1,115200`) {
		if err := images.CheckAddonArgument(s); err != nil {
			t.Errorf("%s: %v", s, err)
		}
	}
	for _, s := range append(strings.Fields(`init=/bin/sh rdinit=/x "init=/x" ab="c -- -b 1 s single LD_PRELOAD=/x
		roothash=0 ab=roothash root=/dev/sda initrdmem=1,2 systemd.debug-shell rd.break dm-verity.x=0 dm-mod.create=x
		module.sig-enforce=0 lockdown=none lsm= sysctl.kernel.modprobe=/x sysctl/kernel/panic=0 kgdboc=ttyS0 panic=0
		efi=noruntime`), "", "nosmt init=/x", "ab=c\ninit=/x", "nosmt\n", "ab=c\u00a0init=/x") {
		if images.CheckAddonArgument(s) == nil {
			t.Errorf("%q is accepted", s)
		}
	}
}

func TestInvalidAddons(t *testing.T) {
	addon := func(name string, length int) images.Addon {
		return images.Addon{Name: name, Arguments: []string{strings.Repeat("x", length)}, File: []byte("MZ")}
	}
	for want, addons := range map[string]images.Addons{
		"cannot parse name": {addon("../a", 2)},
		"without repeats":   {addon("a", 2), addon("a", 2)},
		"no file":           {{Name: "a"}},
		"exceeds 2047":      {addon("a", 1000), addon("b", 1000)},
	} {
		r := imagestest.Release("edge", "1")
		r.Addons = addons
		if err := r.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
