package openstack

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestRestore restores the [originals] in each way, and the VM "ledger", which writes during the backups.
func TestRestore(t *testing.T) {
	s := start(t, "openstack/restore")
	s.Build("1", "cloud-ceph")
	flags := []string{"--personality", "all-in-one", "--openstack", "--ceph", s.Disk(1), "--ceph-copies", "1"}
	components := append(cloudComponents(), "ceph")
	s.MakeSingle(lab.Spec{Disks: []int64{20 << 30}, ExtraNICs: 1}, flags...)
	s.BringUp(components...)
	s.Step("start an S3 server outside the site", s.StartS3)
	o := s.createOriginals(true)
	l := &ledger{site: s}
	s.Step("a further VM writes numbered records", l.create)
	s.Step("back them up", s.EnableBackups)
	s.Step("the restore of a VM is one operation, and leaves nothing if it is canceled", s.cancelRestore)
	o.restoreBeside()
	s.Step("each VM is restored in its place, and equals what it was", o.restoreInPlace)
	s.Step("a restore in place keeps a later disk", o.keepLaterDisk)
	s.Step("back up again", func(ctx context.Context) error {
		return inOrder(ctx, o.record, s.roost("vm stop efi"), l.backUp)
	})
	s.Step("destroy the site, and install a blank host from its backup", s.DestroyAndReinstall)
	s.Step("OpenStack returns, and starts no VM without its data", s.awaitEmptyCloud)
	s.Step("roost backup restore --all brings back the images and volumes, and the VMs run", s.restoreCloud)
	s.Step("the further VM finds every record that it had written before the backup", l.check)
	s.Step("the stopped VM is backed up, and each item equals its original", func(ctx context.Context) error {
		return inOrder(ctx, s.roost("vm delete ledger --yes"), s.BackUpData, o.checkEntireSite)
	})
	s.Step("back up for another site", func(ctx context.Context) error {
		return inOrder(ctx, o.record, s.roost("vm stop efi"), s.BackUpData)
	})
	o.restoreAtAnotherSite(func(ctx context.Context) error { return s.installAnotherSite(ctx, components, flags...) },
		func(ctx context.Context, item, name string) error {
			return s.Roost(ctx, "backup", "restore", item, name,
				"--from", s.Path("target.yaml"), "--root-key", s.Path("first", "root.key"))
		})
}

// cancelRestore cancels a restore of "web" through roost operation, once it creates its VM.
func (s *site) cancelRestore(ctx context.Context) error {
	const listImages = `rbd ls cinder | grep -v roost-restore | sort` // the next backup removes the staged ones
	before, err := s.Exec(ctx, s.Controller, listImages)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	restored := make(chan error, 1)
	go func() { restored <- s.Run(s.Command(ctx, words("backup restore vm/web abandoned")...)) }()

	var vm api.VM
	isListed := func() error { return s.Query(ctx, &vm, "vm", "show", "abandoned") }
	if err := s.Poll(ctx, time.Second, isListed); err != nil {
		return err
	}
	var all []api.Operation
	if err := s.Query(ctx, &all, "operation", "list"); err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(op api.Operation) bool {
		return op.HasEnded() || op.Kind != "vm" && op.Kind != "restore"
	})
	if len(all) != 1 || all[0].Kind != "restore" || all[0].Subject != "vm/web" || !all[0].Cancelable {
		return fmt.Errorf("the operations are %+v", all)
	}
	id := all[0].ID
	if err := s.Roost(ctx, "operation", "cancel", id); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"canceled"}, "operation", "wait", id); err != nil {
		return err
	}
	if <-restored == nil {
		return errors.New("roost backup restore has succeeded although it was canceled")
	}
	if err := s.Refused(ctx, []string{"abandoned"}, "vm", "show", "abandoned"); err != nil {
		return err
	}
	after, err := s.Exec(ctx, s.Controller, listImages)
	if err == nil && after != before {
		err = fmt.Errorf("the pool had the images\n%s\nand now has\n%s", before, after)
	}
	return err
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

// withFirmware returns a step that runs a script with the variables vars and tpm, which name the files of a VM, and
// root, which is its root disk in Ceph.
func (s *site) withFirmware(name, script string) func(context.Context) error {
	return func(ctx context.Context) error {
		var vm api.VM
		if err := s.Query(ctx, &vm, "vm", "show", name); err != nil {
			return err
		}
		return s.Poll(ctx, pollInterval, func() error {
			return s.Script(ctx, s.Controller, fmt.Sprintf(`
				vars=/var/lib/libvirt/qemu/nvram/$(virsh domname %[1]s)_VARS.fd
				tpm=/var/lib/libvirt/swtpm/%[1]s/tpm2/tpm2-00.permall root=cinder/volume-%s
				%s`, vm.ID, vm.Disks[0].Volume, script))
		})
	}
}

// markFirmware writes to the event log among the UEFI variables, which OVMF does not use. A TPM needs no mark: the
// certificate of its endorsement key names its first VM, and swtpm logs the manufacturing of a new one.
const markFirmware = `printf marked | dd of=$vars bs=4096 seek=64 conv=notrunc`

func (o *originals) hasSavedFirmware(name string) func(context.Context) error {
	script := "grep -q marked $vars && grep -q " + o.firstWithTPM + " $tpm"
	if o.ceph { // a new VM has them at its first boot
		script += ` && ! rbd image-meta list $root | grep roost.restored`
	}
	if o.ceph && name != "efi" {
		script += ` && ! grep -q manufacturing /var/log/swtpm/libvirt/qemu/$(basename $vars _VARS.fd)-swtpm.log`
	}
	return o.withFirmware(name, script)
}

func (o *originals) keepLaterDisk(ctx context.Context) error {
	var out strings.Builder
	err := inOrder(ctx, o.roost("vm stop web"), o.roost("vm disk add web --size 1G"),
		func(ctx context.Context) error {
			cmd := o.Command(ctx, words("backup restore vm/web --replace --yes")...)
			cmd.Stderr = &out
			return o.Run(cmd)
		},
		o.roost("vm start web"), o.boots("web", o.counted["web"]+1))
	if err == nil && !strings.Contains(out.String(), "is not in the backup, and remains") {
		err = fmt.Errorf("the restore prints %q", &out)
	}
	return err
}

func (s *site) awaitEmptyCloud(ctx context.Context) error {
	if err := s.awaitHeldHypervisor(ctx); err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, `test -z "$(rbd ls cinder)"`)
}

// awaitHeldHypervisor waits until OpenStack runs, apart from nova-compute, which must wait for the data.
func (s *site) awaitHeldHypervisor(ctx context.Context) error {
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
	return s.Script(ctx, s.Controller, `! systemctl is-active openstack-nova-compute`)
}

func (s *site) restoreAll(ctx context.Context) error {
	began := time.Now()
	err := s.Roost(ctx, "backup", "restore", "--all")
	s.Figure("roost backup restore --all until the VMs run", e2e.Since(began))
	if err != nil {
		return err
	}
	_, err = s.AwaitHost(ctx, "controller-0", e2e.Ready(time.Time{}, cloudComponents()...))
	return err
}

func (s *site) restoreCloud(ctx context.Context) error {
	return inOrder(ctx, s.restoreAll, s.roost("vm create clone --image sector"+smallVM), s.boots("clone", 1),
		s.roost("vm delete clone --yes"))
}
