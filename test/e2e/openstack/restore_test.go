package openstack

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestRestore restores the VM "web", which counts its boots on its disk, the stopped VM "efi", and the VM "ledger",
// which writes during the backups.
func TestRestore(t *testing.T) {
	s := start(t, "openstack/restore")
	s.Build("1", "cloud-ceph")
	s.MakeSingle(lab.Spec{Disks: []int64{20 << 30}},
		"--personality", "all-in-one", "--openstack", "--ceph", s.Disk(1), "--ceph-copies", "1")
	s.BringUp(append(cloudComponents(), "ceph")...)
	s.Step("start an S3 server outside the site", s.StartS3)
	s.Step("declare a network, and add an image", func(ctx context.Context) error {
		return inOrder(ctx, func(ctx context.Context) error {
			return s.configureOpenStack(ctx, `{"networks": {"yard": {"subnet": "192.168.9.0/24"}}}`)
		}, s.addBootImages)
	})
	s.Step("one VM has two disks, and another UEFI variables and a TPM", s.createSavedVMs)
	l := &ledger{site: s}
	s.Step("a third writes numbered records", l.create)
	s.Step("back them up", s.EnableBackups)
	s.Step("a stopped VM is restored in its place, and keeps a later disk", s.replaceVM)
	s.Step("an image is restored under a new name", s.restoreImage)
	s.Step("a new VM has the saved UEFI variables and TPM at its first boot", func(ctx context.Context) error {
		return inOrder(ctx, s.roost("backup restore vm/efi twin"), s.hasSavedFirmware("twin"),
			s.roost("vm delete twin --yes"))
	})
	s.Step("back up again", l.backUp)
	s.Step("destroy the site, and install a blank host from its backup", s.DestroyAndReinstall)
	s.Step("OpenStack returns, and starts no VM without its data", s.awaitEmptyCloud)
	s.Step("roost backup restore --all brings back the images and volumes, and the VM runs", s.restoreCloud)
	s.Step("the third VM finds every record that it had written before the backup", l.check)
	s.Step("the stopped VM is backed up, and starts with its UEFI variables and TPM", func(ctx context.Context) error {
		return inOrder(ctx, s.BackUpData, s.roost("vm start efi"), s.hasSavedFirmware("efi"))
	})
}

// inOrder runs steps until one fails.
func inOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) roost(line string) func(context.Context) error {
	return func(ctx context.Context) error { return s.Roost(ctx, words(line)...) }
}

func (s *site) boots(name string, n int) func(context.Context) error {
	return func(ctx context.Context) error { return s.awaitBoot(ctx, name, n) }
}

// withFirmware returns a step that runs a script with the variables vars and tpm, which name the files of a VM, root,
// which is its root disk, and original, which is the ID of the VM "efi".
func (s *site) withFirmware(name, script string) func(context.Context) error {
	return func(ctx context.Context) error {
		var vm, original api.VM
		err := errors.Join(s.Query(ctx, &vm, "vm", "show", name), s.Query(ctx, &original, "vm", "show", "efi"))
		if err != nil {
			return err
		}
		return s.Poll(ctx, 2*time.Second, func() error {
			return s.Script(ctx, s.Controller, fmt.Sprintf(`
				vars=/var/lib/libvirt/qemu/nvram/$(virsh domname %[1]s)_VARS.fd
				tpm=/var/lib/libvirt/swtpm/%[1]s/tpm2/tpm2-00.permall root=cinder/volume-%s original=%s
				%s`, vm.ID, vm.Disks[0].Volume, original.ID, script))
		})
	}
}

// markFirmware writes to the event log among the UEFI variables, which OVMF does not use. A TPM needs no mark: the
// certificate of its endorsement key names its first VM, and swtpm logs the manufacturing of a new one.
const markFirmware = `printf marked | dd of=$vars bs=4096 seek=64 conv=notrunc`

func (s *site) hasSavedFirmware(name string) func(context.Context) error {
	return s.withFirmware(name, `grep -q marked $vars && grep -q $original $tpm &&
		! grep -q manufacturing /var/log/swtpm/libvirt/qemu/$(basename $vars _VARS.fd)-swtpm.log &&
		! rbd image-meta list $root | grep roost.restored`)
}

func (s *site) createSavedVMs(ctx context.Context) error {
	return inOrder(ctx, s.roost("vm create web --image sector"+smallVM), s.boots("web", 1),
		s.roost("vm disk add web --size 1G"),
		s.roost("vm create efi --image sector --firmware uefi --tpm"+smallVM+" --memory 256M"), s.roost("vm stop efi"),
		s.withFirmware("efi", markFirmware))
}

func (s *site) replaceVM(ctx context.Context) error {
	const replace = "backup restore vm/web --replace --yes"
	var out strings.Builder
	err := inOrder(ctx, s.roost("vm restart web --force"), s.boots("web", 2), s.roost("vm restart web --force"),
		s.boots("web", 3),
		func(ctx context.Context) error {
			return s.Refused(ctx, []string{"roost vm stop web"}, words(replace)...)
		},
		s.roost("vm stop web"), s.roost("vm disk add web --size 1G"),
		func(ctx context.Context) error {
			cmd := s.Command(ctx, words(replace)...)
			cmd.Stderr = &out
			return s.Run(cmd)
		},
		s.roost("vm start web"), s.boots("web", 2))
	if err == nil && !strings.Contains(out.String(), "is not in the backup, and remains") {
		err = fmt.Errorf("the restore prints %q", &out)
	}
	return err
}

// savedImage has the fields of an image that a restore keeps.
type savedImage struct {
	Status, Checksum string
	Properties       struct {
		Timeout any `json:"os_shutdown_timeout"`
	}
}

func (s *site) restoreImage(ctx context.Context) error {
	var original, restored savedImage
	err := errors.Join(s.Roost(ctx, "backup", "restore", "image/sector", "sector-2"),
		s.openstack(ctx, &original, "image", "show", "sector"),
		s.openstack(ctx, &restored, "image", "show", "sector-2"))
	if err == nil && (restored != original || original.Properties.Timeout == nil) {
		err = fmt.Errorf("the image is %+v, want %+v", restored, original)
	}
	return err
}

func (s *site) awaitEmptyCloud(ctx context.Context) error {
	if _, err := s.AwaitHost(ctx, "controller-0", e2e.HasReady(time.Time{}, "openstack-controller")); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		c := h.Component("openstack-compute")
		if c == nil || !strings.Contains(c.Reason, "roost backup restore --all") {
			return fmt.Errorf("the hypervisor is %+v", c)
		}
		return nil
	}); err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, `! systemctl is-active openstack-nova-compute && test -z "$(rbd ls cinder)"`)
}

func (s *site) restoreCloud(ctx context.Context) error {
	began := time.Now()
	err := inOrder(ctx, s.roost("backup restore --all"), s.boots("web", 3))
	if s.Figure("roost backup restore --all until the VM boots", e2e.Since(began)); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(time.Time{}, cloudComponents()...)); err != nil {
		return err
	}
	return inOrder(ctx, s.roost("vm create clone --image sector"+smallVM), s.boots("clone", 1))
}
