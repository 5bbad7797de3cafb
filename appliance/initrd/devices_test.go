package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestDeviceAliases gives a controller and its eMMC card as Linux shows them (drivers/mmc/core/bus.c): a card has no
// file modalias.
func TestDeviceAliases(t *testing.T) {
	root := t.TempDir()
	const controller = "pci:v00008086d00005ACCsv00008086sd00007270bc08sc05i01"
	for name, content := range map[string]string{
		"bus/pci/devices/0000:00:1c.0/modalias": controller + "\n",
		"bus/pci/devices/0000:00:1c.0/uevent": "DRIVER=sdhci-pci\nPCI_CLASS=80501\nMODALIAS=" +
			controller + "\n",
		"bus/cpu/devices/cpu0/uevent":        "",
		"bus/mmc/devices/mmc0:0001/type":     "MMC\n",
		"bus/mmc/devices/mmc0:0001/uevent":   "MMC_TYPE=MMC\nMMC_NAME=DF4064\nMODALIAS=mmc:block\n",
		"class/dmi/id/uevent":                "MODALIAS=dmi:svnAcme:\n",
		"bus/acpi/devices/INT33D5:00/uevent": "MODALIAS=acpi:INT33D5:\nMODALIAS=of:Nx\n",
	} {
		path := filepath.Join(root, name)
		if err := errors.Join(
			os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644),
		); err != nil {
			t.Fatal(err)
		}
	}
	got := deviceAliases(root)
	slices.Sort(got)
	if want := []string{"acpi:INT33D5:", "dmi:svnAcme:", "mmc:block", "of:Nx", controller}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNetworkModules(t *testing.T) {
	x := &moduleIndex{files: map[string]string{}}
	x.parseDep(
		[]byte(
			"kernel/drivers/net/ethernet/intel/ice/ice.ko:\nkernel/drivers/net/virtio_net.ko:\nkernel/drivers/nvme/host/nvme.ko:\nkernel/net/802/garp.ko:\n",
		),
	)
	for name, want := range map[string]bool{
		"ice": true, "virtio-net": true, "nvme": false, "garp": false, "unknown": false,
	} {
		if x.isNetwork(name) != want {
			t.Errorf("%s is a driver of a network card: %t", name, !want)
		}
	}
}

func TestWatchdogModules(t *testing.T) {
	for file, want := range map[string]bool{
		"watchdog/iTCO_wdt.ko": true, "mfd/lpc_ich.ko": true, "i2c/busses/i2c-i801.ko": true,
		"char/ipmi/ipmi_si.ko": false, "scsi/megaraid/megaraid_sas.ko": false,
	} {
		x := &moduleIndex{files: map[string]string{}}
		x.parseDep([]byte("kernel/drivers/" + file + ":\n"))
		if got := x.providesWatchdog(moduleName(file)); got != want {
			t.Errorf("providesWatchdog(%s) = %t, want %t", file, got, want)
		}
	}
}

// TestNetworkAttemptsFeedWatchdog has each attempt take its longest, and looks for a time in which the watchdog would
// bite.
func TestNetworkAttemptsFeedWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		b := &timedBowl{last: time.Now()}
		attempts := 0
		failure := errors.New("no answer")
		err = retry(&console{out: null, watchdog: &watchdog{f: b}}, func() error {
			attempts++
			time.Sleep(carrierWait + dhcpTimeout)
			return failure
		})
		if err != failure || attempts != 6 {
			t.Errorf("%d attempts end with %v", attempts, err)
		}
		if b.longest >= watchdogSeconds*time.Second {
			t.Errorf("nothing feeds the watchdog for %v", b.longest)
		}
	})
}

// timedBowl knows the longest time between two feeds.
type timedBowl struct {
	last    time.Time
	longest time.Duration
}

func (b *timedBowl) Write(p []byte) (int, error) {
	b.longest = max(b.longest, time.Since(b.last))
	b.last = time.Now()
	return len(p), nil
}

func (b *timedBowl) Close() error { return nil }
