package boot

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/uki"
	"roost/test/e2e"
	"roost/updater/boot"
)

// TestAddons checks kernel add-ons against the firmware, loader and stub in a VM, and against roostd in a container.
// A second VM isolates a CPU.
func TestAddons(t *testing.T) {
	s := start(t, "addons")
	s.BuildEdge()
	s.Build("2", "edge-addons")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), isolatingVM()})
	vm := &addonVM{site: s}
	s.Step("make a VM from the disk image", vm.create)
	s.Step("with Secure Boot, its kernel gets the signed add-ons and not the unsigned one", vm.trySigned)
	s.Step("after two boots with a fatal add-on, it has the previous ones again", vm.tryFatal)
	s.Step("install a controller in a container", s.InstallController)
	s.Step("a selected add-on waits for a restart, and is then committed", s.selectAddon)
	s.Step("update it", s.UpdateAll("2", "controller-0"))
	s.Step("the new release has the add-on", func(ctx context.Context) error { return s.awaitAddon(ctx, "edge_2.1.0") })
	s.isolationSteps()
}

// addonVM belongs to no site. The test changes its EFI system partition while it is off.
type addonVM struct {
	*site
	machine *lab.Machine
	release *images.Release
	uki     boot.UKI
}

func (v *addonVM) create(ctx context.Context) error {
	r, err := v.Open(ctx, "2")
	if err != nil {
		return err
	}
	v.release = r.Document
	v.uki = boot.UKI{Base: "edge_2.1.0", Digest: v.release.UKI.Digest, Size: v.release.UKI.Size}
	if err := v.Roost(ctx, "image", "disk", v.Depot("2"), v.Path("edge.disk")); err != nil {
		return err
	}
	v.machine, err = v.Lab.Add(lab.Spec{Name: "addons", Image: v.Path("edge.disk")})
	return err
}

func (v *addonVM) trySigned(ctx context.Context) error {
	unsigned, err := uki.Addon("amd64", "unsigned=1")
	if err != nil {
		return err
	}
	addons := v.release.Addons.Select([]string{"iommu-passthrough", "nosmt"})
	files := boot.FilesOf(append(addons, images.Addon{Name: "unsigned", File: unsigned}))
	return v.boot(ctx, func(esp boot.ESP) error { return esp.ArmAddons(ctx, v.uki, files) })
}

func (v *addonVM) tryFatal(ctx context.Context) error {
	files := boot.FilesOf(v.release.Addons.Select([]string{"fatal"}))
	err := v.boot(ctx, func(esp boot.ESP) error {
		if err := esp.CommitAddons(ctx, v.uki); err != nil {
			return err
		}
		return esp.ArmAddons(ctx, v.uki, files)
	})
	if err != nil {
		return err
	}
	return v.edit(ctx, func(esp boot.ESP) error {
		name, _, err := esp.Find(v.uki.AddonTrial())
		if err == nil && (!name.Bad() || name.Done != 2) {
			err = fmt.Errorf("the trial ended as %s", name)
		}
		return err
	})
}

// boot changes the partition, and runs the VM until it prints /proc/cmdline, which must have the two signed add-ons.
func (v *addonVM) boot(ctx context.Context, change func(boot.ESP) error) error {
	if err := v.edit(ctx, change); err != nil {
		return err
	}
	if err := v.machine.PowerOn(ctx); err != nil {
		return err
	}
	found, err := awaitConsole(ctx, v.machine, regexp.MustCompile(`cmdline: (.*)`))
	if want := v.release.CommandLine + " intel_iommu=on iommu=pt nosmt"; err == nil &&
		strings.TrimSpace(found[1]) != want {
		err = fmt.Errorf("the kernel has %q, want %q", found[1], want)
	}
	if err != nil {
		return err
	}
	return v.machine.PowerOff()
}

// edit copies EFI/Linux from the VM's disk, calls change, and copies it back.
func (v *addonVM) edit(ctx context.Context, change func(boot.ESP) error) error {
	dir := v.T.TempDir()
	partition := v.machine.DiskPath() + "@@1M"
	if err := e2e.Tool(ctx, "mcopy", "-s", "-i", partition, "::/EFI", dir); err != nil {
		return err
	}
	volume, err := boot.OpenVolume(dir)
	if err != nil {
		return err
	}
	if err := change(boot.ESP{Volume: volume}); err != nil {
		return err
	}
	if err := e2e.Tool(ctx, "mdeltree", "-i", partition, "::/EFI/Linux"); err != nil {
		return err
	}
	return e2e.Tool(ctx, "mcopy", "-s", "-i", partition, dir+"/EFI/Linux", "::/EFI")
}

func (s *site) selectAddon(ctx context.Context) error {
	if err := os.WriteFile(s.Path("typo.yaml"), []byte("kernelAddons: [nosmp]\n"), 0o600); err != nil {
		return err
	}
	known := []string{"only iommu-passthrough, ", "no-aspm"}
	if err := s.Refused(ctx, known, "site", "config", "--file", s.Path("typo.yaml")); err != nil {
		return err
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.KernelAddons = []string{"nosmt"} }); err != nil {
		return err
	}
	pending := func(list []api.Alarm) bool { return e2e.HasAlarm(list, "kernel-addons-pending") }
	if err := s.AwaitAlarms(ctx, pending); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "restart", "controller-0", "--wait"); err != nil {
		return err
	}
	return s.awaitAddon(ctx, "edge_1.0.0")
}

// awaitAddon waits until the controller has committed nosmt for a UKI, and has no alarm about add-ons.
func (s *site) awaitAddon(ctx context.Context, base string) error {
	script := "cd /run/roost/slots/esp/EFI/Linux && test -f " + base +
		".efi.extra.d/nosmt.addon.efi && ! ls | grep _addons"
	if err := s.Eventually(ctx, func() error { return s.Script(ctx, s.Controller, script) }); err != nil {
		return err
	}
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return !slices.ContainsFunc(list, func(a api.Alarm) bool {
			return strings.HasPrefix(a.Kind, "kernel-addons") && e2e.IsPresent(a)
		})
	})
}
