package recipes_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"roost/appliance/spec"
	"roost/builder/lock"
	"roost/builder/recipe"
	"roost/recipes"
)

// TestParts composes the parts that no shipped recipe includes, each with a recipe that it is for.
func TestParts(t *testing.T) {
	for _, test := range []struct{ part, base, brings string }{
		{"dpdk", "edge", "librte-net-vhost25"},
		{"8021x", "edge", "wpasupplicant"},
		{"gpu", "kubernetes", "firmware-intel-graphics"},
		{"qat", "kubernetes", "firmware-intel-misc"},
		{"openstack-dpdk", "openstack-compute", "openvswitch-switch-dpdk"},
		{"kubernetes-ingress", "kubernetes", "haproxy"},
	} {
		file := filepath.Join(t.TempDir(), "mine.yaml")
		text := "include: [\"roost:" + test.base + ".yaml\", \"roost:parts/" + test.part + ".yaml\"]\n" +
			"name: mine\nversion: 1.0.0\n"
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		r, err := recipe.Loader{Shipped: recipes.FS()}.Load(file)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(r.Packages, func(p recipe.Package) bool { return p.Name == test.brings }) {
			t.Errorf("with parts/%s.yaml, %s has the packages %v", test.part, test.base, r.Packages)
		}
	}
}

// TestGuestsStopBeforeOSDs checks the shutdown order on a hypervisor that has OSDs and no control plane.
func TestGuestsStopBeforeOSDs(t *testing.T) {
	r, err := recipe.Loader{Shipped: recipes.FS()}.Load("../test/e2e/testdata/compute-ceph.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(r.Files, func(f recipe.File) bool {
		return strings.Contains(f.Path, "/ceph-osd@.service.d/") &&
			strings.Contains(string(f.Content), "Before=openstack-guests.service")
	}) {
		t.Error("no drop-in orders the OSDs before openstack-guests.service")
	}
}

// TestShipped parses every shipped recipe and checks that its lock answers it.
func TestShipped(t *testing.T) {
	names, err := fs.Glob(recipes.FS(), "*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	sums, err := fs.ReadFile(recipes.FS(), "toolchains.sum")
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	for _, name := range names {
		if name == "ids.yaml" {
			continue
		}
		seen++
		r, err := recipe.Loader{Shipped: recipes.FS()}.Load(recipe.Shipped + name)
		if err != nil {
			t.Errorf("%v", err)
			continue
		}
		if k := r.Kernel; k.Flavour == "realtime" && !slices.Contains(k.Arguments, "efi=runtime") {
			t.Errorf("%s: its kernel cannot set boot entries: it has no argument efi=runtime", name)
		}
		data, err := fs.ReadFile(recipes.FS(), strings.TrimSuffix(name, ".yaml")+".lock")
		if err != nil {
			t.Errorf("%s has no lock: %v", name, err)
			continue
		}
		l, err := lock.Decode(data)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if err := lock.Stale(r, l); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if omitted := lock.Omitted(r, l); len(omitted) > 0 {
			t.Errorf("%s: its lock omits %v: run roost lock", name, omitted)
		}
		for _, p := range l.Programs {
			for _, platform := range []string{"linux-amd64", "linux-arm64"} {
				if !strings.Contains(string(sums), "golang.org/toolchain v0.0.1-"+p.Toolchain+"."+platform+" h1:") {
					t.Errorf("%s: toolchains.sum lacks %s for %s, which compiles %s", name,
						p.Toolchain, platform, p.Name)
				}
			}
		}
	}
	if seen == 0 {
		t.Error("no recipe is shipped")
	}
}

// TestOwn: the copy that a user takes of any shipped recipe says the same, and the shipped lock answers it under its
// new names.
func TestOwn(t *testing.T) {
	names, parts, err := recipe.ShippedNames(recipes.FS())
	if err != nil || len(names) == 0 || len(parts) == 0 {
		t.Fatalf("recipes %v, parts %v, %v", names, parts, err)
	}
	for _, name := range names {
		shipped := recipe.Loader{Shipped: recipes.FS()}
		text, err := shipped.Export(name)
		if err != nil {
			t.Error(err)
			continue
		}
		from, err := shipped.Load(name)
		if err != nil {
			t.Fatal(err)
		}
		to, err := recipe.Loader{FS: fstest.MapFS{"own/mine.yaml": {Data: text}},
			Shipped: recipes.FS()}.Load("own/mine.yaml")
		if err != nil {
			t.Errorf("the copy of %s: %v", name, err)
			continue
		}
		data, err := fs.ReadFile(recipes.FS(), name+".lock")
		if err != nil {
			t.Fatal(err)
		}
		l, err := lock.Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		own, err := lock.Copied(from, to, l)
		if err == nil {
			err = lock.Stale(to, own)
		}
		if err != nil {
			t.Errorf("the copy of %s: %v", name, err)
		}
		same := *to
		same.Layers = from.Layers
		same.Components = slices.Clone(to.Components)
		for i := range same.Components {
			same.Components[i].Layer = from.Components[i].Layer
		}
		if same.Digest() != from.Digest() {
			t.Errorf("the copy of %s says something else", name)
		}
	}
}

// TestInitrdModules: machines that the image drives once it runs must reach that point. The kernel names none of these
// as needed by another: eMMC disks and their controllers, those of common hypervisors, and what makes the device of
// Intel's watchdog. A network boot also needs the NICs of common servers, and encryption the TPM and its bus.
func TestInitrdModules(t *testing.T) {
	r, err := recipe.Loader{Shipped: recipes.FS()}.Load(recipe.Shipped + "edge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"mmc/core/mmc_block", "mmc/host/sdhci-pci", "mmc/host/sdhci-acpi",
		"message/fusion/mptsas", "message/fusion/mptspi",
		"pci/controller/vmd", "pci/controller/pci-hyperv", "block/xen-blkfront", "ata/sata_mv", "watchdog/iTCO_wdt",
		"mfd/lpc_ich", "i2c/busses/i2c-i801",
		"char/tpm/tpm_tis_spi", "char/tpm/tpm_tis_i2c_cr50", "char/tpm/st33zp24/tpm_st33zp24_i2c", "mfd/intel-lpss-pci",
		"spi/spi-pxa2xx-platform", "i2c/busses/i2c-designware-pci",
		"net/ethernet/broadcom/bnx2", "net/ethernet/broadcom/bnx2x/bnx2x", "net/ethernet/qlogic/qede/qede",
		"net/ethernet/amd/xgbe/amd-xgbe", "net/ethernet/sfc/sfc", "net/ethernet/chelsio/cxgb4/cxgb4",
		"net/ethernet/intel/iavf/iavf", "net/ethernet/intel/ixgbevf/ixgbevf", "net/usb/cdc_ncm", "net/usb/asix"} {
		file = "kernel/drivers/" + file + ".ko"
		if !recipe.DecideModule(r.Kernel.Modules, file, true) {
			t.Errorf("%s is not in the image", file)
		}
		if !recipe.DecideModule(r.Kernel.InitrdModules, file, false) {
			t.Errorf("%s is not in the initrd", file)
		}
	}
}

// TestTrialLimit holds that a daemon on trial is given up whether it ends at once or hangs at every start.
func TestTrialLimit(t *testing.T) {
	r, err := recipe.Loader{Shipped: recipes.FS()}.Load(recipe.Shipped + "edge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	limit := ""
	unit := ""
	for _, f := range r.Files {
		if f.Path == "/usr/lib/roost/trial.conf" {
			limit = string(f.Content)
		}
	}
	for _, u := range r.Units.Define {
		if u.Name == "roostd.service" {
			unit = string(u.Content)
		}
	}
	setting := func(text, name string) string {
		_, value, _ := strings.Cut(text, "\n"+name+"=")
		value, _, _ = strings.Cut(value, "\n")
		return value
	}
	duration := func(text, name string) time.Duration {
		d, err := time.ParseDuration(strings.Replace(setting(text, name), "min", "m", 1))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		return d
	}
	starts, err := strconv.Atoi(setting(limit, "StartLimitBurst"))
	if err != nil {
		t.Fatal(err)
	}
	longest := time.Duration(starts) * duration(unit, "TimeoutStartSec")
	if interval := duration(limit, "StartLimitIntervalSec"); interval <= longest ||
		setting(limit, "StartLimitAction") != "reboot" {
		t.Errorf("%d starts that hang take %s, and count for %s only", starts, longest, interval)
	}
}

// TestReleasedLock checks that a lock made by a released version still answers the parts that users include. A part
// gains a package by "recommends", which leaves the digest unchanged, or by an optional include, which a build omits.
func TestReleasedLock(t *testing.T) {
	newer := func(file string) bool {
		return strings.HasSuffix(file, "parts/ups.yaml") || strings.HasSuffix(file, "parts/capture.yaml")
	}
	r, err := recipe.Loader{Shipped: recipes.FS(), SkipOptional: newer}.Load(recipe.Shipped + "edge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	released := &lock.Lock{
		Recipe: "edge", Wants: "sha256:6630d2cd0fb35cf6d13c9cb1d446534f92697003f711feb695b9b650107aeb2b",
	}
	if err := lock.Stale(r, released); err != nil {
		t.Error(err)
	}
	if omitted := lock.Omitted(r, released); !slices.Contains(omitted, "smartmontools") {
		t.Errorf("a build warns of %v, want smartmontools", omitted)
	}
}

// TestWitnessHasCephOfServers checks that all shipped recipes lock the same monitor.
func TestWitnessHasCephOfServers(t *testing.T) {
	names, err := fs.Glob(recipes.FS(), "*.lock")
	if err != nil {
		t.Fatal(err)
	}
	versions := map[string]string{}
	for _, name := range names {
		data, err := fs.ReadFile(recipes.FS(), name)
		if err != nil {
			t.Fatal(err)
		}
		l, err := lock.Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		for p := range l.Packages() {
			if p.Name == "ceph-mon" {
				versions[name] = string(p.Version)
			}
		}
	}
	for name, version := range versions {
		if version != versions["witness.lock"] {
			t.Errorf("%s has Ceph %s, and witness.lock has %q", name, version, versions["witness.lock"])
		}
	}
}

// TestIsolationAddons compares the shipped add-ons with those that a host's configuration asks for.
func TestIsolationAddons(t *testing.T) {
	r, err := recipe.Loader{Shipped: recipes.FS()}.Load(recipe.Shipped + "kubernetes-realtime.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, platform := range []spec.CPUs{"0", "0-1", "0-3"} {
		cpus := spec.CPUAllocation{Platform: platform, Isolate: true}
		found := r.Kernel.Addons.Select([]string{cpus.IsolationAddon()})
		if want := cpus.IsolationArguments(0); len(found) != 1 || !slices.Equal(found[0].Arguments, want) {
			t.Errorf("%s: got %v, want %v", cpus.IsolationAddon(), found, want)
		}
	}
}
