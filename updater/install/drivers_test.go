package install

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// sysfs makes a sysfs with an eMMC disk on ACPI, as Bay Trail has it, and an NVMe disk behind Intel's VMD, with two
// ways to it. Its TPM is on an SPI bus.
func sysfs(t *testing.T) string {
	t.Helper()
	sys := filepath.Join(t.TempDir(), "sys")
	link := func(name, to string) {
		path := filepath.Join(sys, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.MkdirAll(filepath.Join(sys, to), 0o755),
			os.Symlink(filepath.Join(sys, to), path)); err != nil {
			t.Fatal(err)
		}
	}
	for _, loaded := range []string{"sdhci_acpi", "mmc_block", "nvme", "vmd", "tpm_tis_spi", "spi_bcm2835"} {
		if err := errors.Join(os.MkdirAll(filepath.Join(sys, "module", loaded), 0o755),
			os.WriteFile(filepath.Join(sys, "module", loaded, "initstate"), []byte("live\n"), 0o444)); err != nil {
			t.Fatal(err)
		}
	}
	const host, card = "devices/platform/80860F14:00", "/mmc_host/mmc0/mmc0:0001"
	link("class/block/mmcblk0", host+card+"/block/mmcblk0")
	link(host+card+"/driver", "bus/mmc/drivers/mmcblk")
	link(host+"/driver", "bus/platform/drivers/sdhci-acpi")
	link("bus/platform/drivers/sdhci-acpi/module", "module/sdhci_acpi")

	const bridge, behind = "devices/pci0000:00/0000:00:0e.0", "/pci10000:e0/10000:e0:06.0/10000:e1:00.0"
	link("class/block/nvme0n1", "devices/virtual/nvme-subsystem/nvme-subsys0/nvme0n1")
	link("devices/virtual/nvme-subsystem/nvme-subsys0/nvme0", bridge+behind+"/nvme/nvme0")
	link(bridge+behind+"/driver", "bus/pci/drivers/nvme")
	link("bus/pci/drivers/nvme/module", "module/nvme")
	link(bridge+"/pci10000:e0/10000:e0:06.0/driver", "bus/pci_express/drivers/pcieport") // part of the kernel
	link("bus/pci_express/drivers/pcieport/module", "module/pcieportdrv")
	link(bridge+"/driver", "bus/pci/drivers/vmd")
	link("bus/pci/drivers/vmd/module", "module/vmd")

	const spi = "devices/platform/fe204000.spi"
	link("class/tpm/tpm0", spi+"/spi0.1/tpm/tpm0")
	link(spi+"/spi0.1/driver", "bus/spi/drivers/tpm_tis_spi")
	link("bus/spi/drivers/tpm_tis_spi/module", "module/tpm_tis_spi")
	link(spi+"/driver", "bus/platform/drivers/spi-bcm2835")
	link("bus/platform/drivers/spi-bcm2835/module", "module/spi_bcm2835")
	return sys
}

func TestReachable(t *testing.T) {
	sys := sysfs(t)
	for _, test := range []struct{ disk, drivers, missing string }{
		{"/dev/mmcblk0", "mmc_block sdhci_acpi", ""},
		{"/dev/mmcblk0", "mmc_block sdhci_pci", "sdhci_acpi"},
		{"/dev/mmcblk0", "nvme", "mmc_block, sdhci_acpi"},
		{"/dev/nvme0n1", "nvme vmd", ""},
		{"/dev/nvme0n1", "ahci nvme", "vmd"},
		{"/dev/mmcblk0", "", ""}, // an older release
		{"/tmp/disk.raw", "nvme", ""},
	} {
		err := reachable(sys, test.disk, strings.Fields(test.drivers))
		switch {
		case test.missing == "" && err != nil, test.missing != "" && !errors.Is(err, ErrNoDriver):
			t.Errorf("%s with %q: %v", test.disk, test.drivers, err)
		case test.missing != "" && !strings.Contains(err.Error(), "no driver "+test.missing+";"):
			t.Errorf("%s with %q misses %s, got %v", test.disk, test.drivers, test.missing, err)
		}
	}
}

func TestCheckTPM(t *testing.T) {
	root := filepath.Dir(sysfs(t))
	for drivers, missing := range map[string]string{
		"tpm_tis_spi spi_bcm2835": "", "": "", "tpm_tis_spi": "spi_bcm2835", "nvme": "tpm_tis_spi, spi_bcm2835",
	} {
		err := CheckTPM(root, strings.Fields(drivers))
		if (err == nil) != (missing == "") || err != nil && !strings.Contains(err.Error(), "no driver "+missing+" ") {
			t.Errorf("%q misses %q, got %v", drivers, missing, err)
		}
	}
}
