package openstack

import (
	"context"
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestLocalRestore is like TestRestore, on a site without Ceph.
func TestLocalRestore(t *testing.T) {
	s := start(t, "openstack/local")
	s.Build("1", "cloud")
	s.MakeSingle(lab.Spec{}, "--personality", "all-in-one", "--openstack")
	s.BringUp(cloudComponents()...)
	step := func(name string, steps ...func(context.Context) error) {
		s.Step(name, func(ctx context.Context) error { return inOrder(ctx, steps...) })
	}
	step("declare a network, and add an image", func(ctx context.Context) error {
		return s.configureOpenStack(ctx, `{"networks": {"yard": {"subnet": "192.168.9.0/24"}}}`)
	}, s.addBootImages)
	step("one VM runs, and a stopped one has UEFI variables and a TPM",
		s.roost("vm create web --image sector"+smallVM), s.boots("web", 1),
		s.roost("vm create efi --image sector --firmware uefi --tpm"+smallVM+" --memory 256M"), s.roost("vm stop efi"),
		s.withFirmware("efi", markFirmware))
	step("back them up", func(ctx context.Context) error { return s.EnableLocalBackups(ctx) },
		s.roost("backup verify"))
	const replace = "backup restore vm/web --replace --yes"
	step("a stopped VM is restored in its place", s.roost("vm restart web --force"), s.boots("web", 2),
		s.roost("vm restart web --force"), s.boots("web", 3),
		func(ctx context.Context) error {
			return s.Refused(ctx, []string{"roost vm stop web"}, words(replace)...)
		},
		s.roost("vm stop web"), s.roost(replace), s.roost("vm start web"), s.boots("web", 2))
	const saved = `grep -q marked $vars && grep -q $original $tpm`
	step("a new VM has the saved UEFI variables and TPM", s.roost("backup restore vm/efi twin"),
		s.withFirmware("twin", saved), s.roost("vm delete twin --yes"))
	step("an image is restored under a new name", s.roost("backup restore image/sector copy"))
	step("destroy the site, and install a blank host from its backup", s.BackUpData, s.ReinstallFromDirectory)
	step("OpenStack returns, and starts no VM without its disk", func(ctx context.Context) error {
		if _, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(time.Time{}, cloudComponents()...)); err != nil {
			return err
		}
		return s.Eventually(ctx, func() error {
			var vm api.VM
			if err := s.Query(ctx, &vm, "vm", "show", "web"); err != nil || vm.State == api.VMRunning {
				return fmt.Errorf("the VM is %+v: %v", vm, err)
			}
			return nil
		})
	}, func(ctx context.Context) error {
		return s.Refused(ctx, []string{"disk"}, "vm", "restart", "web", "--force")
	})
	step("one command brings back the images and disks", s.roost("backup restore --all"), s.boots("web", 3),
		s.BackUpData, s.roost("vm start efi"), s.withFirmware("efi", saved),
		s.roost("vm create new --image sector"+smallVM), s.boots("new", 1))
}
