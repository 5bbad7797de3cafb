package openstack

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestVMs uses the verbs of roost vm and the console's pages. Its guests are a boot sector, and at last Debian.
func TestVMs(t *testing.T) {
	s := start(t, "openstack/vms")
	s.Name = s.Name[:7] // the hub's lab appends a number
	s.Build("1", "cloud-ceph")
	s.MakeSingle(lab.Spec{Disks: []int64{20 << 30}, ExtraNICs: 1},
		"--personality", "all-in-one", "--openstack", "--ceph", s.Disk(1), "--ceph-copies", "1")
	s.BringUp(append(cloudComponents(), "ceph")...)
	s.Step("declare a network with a router", s.declareOutside)
	var before string
	s.Step("glance gets a disk and an installer", func(ctx context.Context) (err error) {
		if err = s.addBootImages(ctx); err == nil {
			before, err = s.cloudInventory(ctx)
		}
		return err
	})
	s.Step("roost vm create starts a VM with a floating IP", s.createVM)
	s.Step("roost vm show finds that its guest has never sent a packet", s.diagnoseSilentVM)
	s.Step("Chromium types at its screen, which returns after a reset", s.typeAtScreen)
	s.Step("its page has graphs and events; the form creates another VM", s.useVMPages)
	s.Step("the page of that VM adds a disk in Ceph, and takes a snapshot", s.changeDisksOnPage)
	s.Step("it refuses a VM for which there is no room", func(ctx context.Context) error {
		return s.Refused(ctx, []string{"MiB of free memory"}, words("vm create big --image sector --network yard "+
			"--disk 1G --cpus 1 --memory 9T")...)
	})
	s.Step("a snapshot returns its disk to an earlier boot", s.revertVM)
	s.Step("it gets more memory, a larger and a second disk, and a second NIC", s.growVM)
	s.Step("an ISO installs to an empty disk, which then boots", s.installVM)
	s.Step("a contractor uses one VM, and loses its screen at the end date", s.useOneVM)
	s.Step("its killed QEMU restarts three times, and then raises an alarm", s.crashVM)
	s.Step("its backup is restored as another VM", s.restoreVM)
	s.Step("an OVA and a raw disk are imported, and boot with their MAC address", s.importVMs)
	s.Step("a forced stop does not wait for a guest without ACPI", s.powerOffVM)
	s.Step("an interrupted creation is undone", s.interruptCreation)
	s.Step("nothing remains of deleted VMs", func(ctx context.Context) error {
		err := s.verbs(ctx, "delete web --yes", "delete till --yes", "delete form --yes")
		after, failed := s.cloudInventory(ctx)
		if after != before {
			err = errors.Join(err, fmt.Errorf("the cloud has\n%s\nwant\n%s", after, before))
		}
		return errors.Join(err, failed)
	})
	s.Step("a removed operator loses Ceph and OpenStack", s.removeOperator)
	s.debianSteps()
	s.tunnelSteps()
}

func words(line string) []string { return strings.Fields(line) }

// verbs runs verbs of roost vm until one fails.
func (s *site) verbs(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if err := s.Roost(ctx, words("vm "+line)...); err != nil {
			return err
		}
	}
	return nil
}

// bootSector returns a boot sector that counts its boots on its disk, and prints "boot N" on the first serial port.
// Then it copies the keyboard to that port.
func bootSector() []byte {
	const text = 0x40 // offset of the line
	sector := make([]byte, 512)
	copy(sector, []byte{
		0xfc, 0x31, 0xc0, 0x8e, 0xd8, 0x8e, 0xc0, // cld; xor ax, ax; mov ds, ax; mov es, ax
		0xfe, 0x06, text + 5, 0x7c, // inc byte [digit]
		0xb8, 0x01, 0x03, 0xbb, 0x00, 0x7c, 0xb9, 0x01, 0x00, 0xba, 0x80, 0x00, 0xcd, 0x13, // write it to sector 1
		0xbe, text, 0x7c, 0xb9, 7, 0, // mov si, line; mov cx, length
		0xba, 0xfd, 0x03, // next: mov dx, line status register
		0xec, 0xa8, 0x20, 0x74, 0xfb, // busy: in al, dx; test al, transmitter empty; jz busy
		0xb2, 0xf8, 0x6e, 0xe2, 0xf3, // mov dl, data register; outsb; loop next
		0x30, 0xe4, 0xcd, 0x16, 0xee, 0xeb, 0xf9, // key: xor ah, ah; int 16h; out dx, al; jmp key
	})
	copy(sector[text:], "boot 0\n")
	copy(sector[446:], []byte{0x80, 0, 2, 0, 0x83, 0xfe, 0xff, 0xff, 1, 0, 0, 0, 0xff, 7}) // glance wants a partition
	copy(sector[510:], []byte{0x55, 0xaa})
	return sector
}

// installerISO returns an El Torito image that writes bootSector to the first disk, and resets the machine.
func installerISO() []byte {
	const size, block = 1 << 20, 2048
	iso := make([]byte, size)
	copy(iso[16*block:], "\x01CD001\x01")
	binary.LittleEndian.PutUint32(iso[16*block+80:], size/block)
	binary.LittleEndian.PutUint16(iso[16*block+128:], block)
	copy(iso[17*block:], "\x00CD001\x01EL TORITO SPECIFICATION")
	iso[17*block+71] = 19 // the block of the catalog
	copy(iso[18*block:], "\xffCD001\x01")
	iso[19*block] = 1
	copy(iso[19*block+28:], []byte{0xaa, 0x55, 0x55, 0xaa, 0x88, 0, 0, 0, 0, 0, 4, 0, 20}) // load 4 sectors of block 20
	copy(iso[20*block:], []byte{
		0x31, 0xc0, 0x8e, 0xc0, // xor ax, ax; mov es, ax
		0xb8, 0x01, 0x03, 0xbb, 0x00, 0x7e, 0xb9, 0x01, 0x00, 0xba, 0x80, 0x00, 0xcd, 0x13, // write the next sector
		0xb0, 0xfe, 0xe6, 0x64, 0xf4, // reset through the keyboard controller
	})
	copy(iso[20*block+512:], bootSector())
	return iso
}

func (s *site) addBootImages(ctx context.Context) error {
	const create = "image create --container-format bare --file " + e2e.ClientDir
	if err := s.Upload(ctx, "sector", string(append(bootSector(), make([]byte, 1<<20-512)...))); err != nil {
		return err
	}
	if err := s.Upload(ctx, "setup", string(installerISO())); err != nil {
		return err
	}
	if err := s.openstack(ctx, nil,
		words(create+"/sector --disk-format raw --property os_shutdown_timeout=0 sector")...); err != nil {
		return err
	}
	return s.openstack(ctx, nil, words(create+"/setup --disk-format iso setup")...)
}

// cloudInventory lists the resources that belong to single VMs.
func (s *site) cloudInventory(ctx context.Context) (all string, err error) {
	for _, kind := range []string{"server", "volume", "volume snapshot", "port", "floating ip", "image"} {
		out, failed := s.openstackText(ctx, words(kind+" list -f value -c ID --sort-column ID")...)
		all += kind + ": " + strings.Join(words(out), " ") + "\n"
		err = errors.Join(err, failed)
	}
	return all, err
}

// awaitBoot waits until the last line in a VM's serial log has a count of boots.
func (s *site) awaitBoot(ctx context.Context, name string, n int) error {
	return s.awaitLog(ctx, name, fmt.Sprintf("boot %d\n", n))
}

func (s *site) awaitLog(ctx context.Context, name, end string) error {
	return s.Eventually(ctx, func() error {
		if log, err := s.serialLog(ctx, name); err != nil || !strings.HasSuffix(log, end) {
			return errors.Join(err, fmt.Errorf("the log of %s is %q, want %q", name, log, end))
		}
		return nil
	})
}

func (s *site) serialLog(ctx context.Context, name string) (string, error) {
	var out strings.Builder
	cmd := s.Command(ctx, "vm", "console", name, "--log")
	cmd.Stdout = &out
	err := s.Run(cmd)
	return out.String(), err
}

const smallVM = " --network yard --cpus 1 --memory 64M --disk 1G"

func (s *site) createVM(ctx context.Context) error {
	var vm api.VM
	err := s.verbs(ctx, "create web --image sector --start-order 3"+smallVM)
	if err == nil {
		err = s.Query(ctx, &vm, "vm", "show", "web")
	}
	if err != nil || vm.State != api.VMRunning || len(vm.Addresses()) != 2 || vm.StartOrder == nil {
		return errors.Join(err, fmt.Errorf("the VM is %+v", vm))
	}
	return s.awaitBoot(ctx, "web", 1)
}

func (s *site) revertVM(ctx context.Context) error {
	for _, stage := range []struct {
		verbs []string
		boot  int
	}{
		{[]string{"snapshot web first", "restart web --force"}, 3},
		{[]string{"restart web --force"}, 4},
		{[]string{"stop web", "snapshot web first --revert --yes", "start web"}, 3},
	} {
		if err := s.verbs(ctx, stage.verbs...); err != nil {
			return err
		}
		if err := s.awaitBoot(ctx, "web", stage.boot); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) growVM(ctx context.Context) error {
	var vm api.VM
	err := s.verbs(ctx, "resize web --memory 96M --disk 2G --yes", "disk add web --size 1G",
		"nic add web --network yard")
	if err == nil {
		err = s.Query(ctx, &vm, "vm", "show", "web")
	}
	if err != nil || vm.Memory != 96<<20 || len(vm.Disks) != 2 || vm.Disks[0].Size != 2<<30 || len(vm.NICs) != 2 {
		return errors.Join(err, fmt.Errorf("the VM is %+v", vm))
	}
	// This guest would not release a NIC.
	return s.verbs(ctx, "disk remove web --yes "+vm.Disks[1].Name, "stop web", "nic remove web "+vm.NICs[1].MAC)
}

func (s *site) installVM(ctx context.Context) error {
	if err := s.verbs(ctx, "create till --iso setup"+smallVM); err != nil {
		return err
	}
	if err := s.awaitBoot(ctx, "till", 1); err != nil {
		return err
	}
	if err := s.verbs(ctx, "disk remove till sdb", "restart till --force"); err != nil {
		return err
	}
	return s.awaitBoot(ctx, "till", 2)
}

// crashVM kills the QEMU of the VM "till", which has booted twice, until its hypervisor gives up.
func (s *site) crashVM(ctx context.Context) error {
	var vm api.VM
	if err := s.Query(ctx, &vm, "vm", "show", "till"); err != nil {
		return err
	}
	kill := `kill -9 "$(cat /run/libvirt/qemu/$(virsh domname ` + vm.ID + `).pid)"`
	for boot := 3; boot <= 5; boot++ {
		if err := s.Script(ctx, s.Controller, kill); err != nil {
			return err
		}
		if err := s.awaitBoot(ctx, "till", boot); err != nil {
			return err
		}
	}
	failed := func(list []api.Alarm) bool { return e2e.HasAlarm(list, "machine-failed") }
	var events json.RawMessage
	err := s.Script(ctx, s.Controller, kill)
	if err == nil {
		err = s.AwaitAlarms(ctx, failed)
	}
	if err == nil {
		err = s.Query(ctx, &events, "event", "list")
	}
	if err == nil && !strings.Contains(string(events), "restart 3 of 3 of virtual machine till") {
		err = errors.New("the event log has no third restart")
	}
	return err
}

// importedOVF describes a VM with the disk root.vmdk, an empty disk, and a NIC.
const importedOVF = `<Envelope><References><File id="f" href="root.vmdk"/></References>
<DiskSection><Disk diskId="root" fileRef="f"/><Disk diskId="data" capacity="1048576"/></DiskSection>
<VirtualSystem id="moved"><VirtualHardwareSection>
<Item><ResourceType>17</ResourceType><HostResource>ovf:/disk/root</HostResource></Item>
<Item><ResourceType>17</ResourceType><HostResource>ovf:/disk/data</HostResource></Item>
<Item><ResourceType>10</ResourceType><ResourceSubType>VmxNet3</ResourceSubType><Address>` + importedMAC + `</Address></Item>
</VirtualHardwareSection></VirtualSystem></Envelope>`

const importedMAC = "00:50:56:00:00:01"

// packOVA writes the boot sector to a directory as moved.raw, and with a descriptor as moved.ova.
func packOVA(ctx context.Context, dir, descriptor string) error {
	pack := exec.CommandContext(ctx, "sh", "-ec", "truncate -s 1M moved.raw; "+
		"qemu-img convert -O vmdk -o subformat=streamOptimized moved.raw root.vmdk; tar cf moved.ova *.ovf root.vmdk")
	pack.Dir = dir
	if err := os.WriteFile(dir+"/moved.raw", bootSector(), 0o644); err != nil {
		return err
	}
	if err := os.WriteFile(dir+"/moved.ovf", []byte(descriptor), 0o644); err != nil {
		return err
	}
	return pack.Run()
}

// importVMs imports a file that the site converts, and one that it writes straight to its volume.
func (s *site) importVMs(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "import")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := packOVA(ctx, dir, importedOVF); err != nil {
		return err
	}
	for source, disks := range map[string]int{"moved.ova": 2, "moved.raw --mac " + importedMAC: 1} {
		var vm api.VM
		verb := "import " + dir + "/" + source + " --network yard --cpus 1 --memory 64M"
		err := s.verbs(ctx, verb)
		if err == nil {
			err = s.Query(ctx, &vm, "vm", "show", "moved")
		}
		if err != nil || len(vm.Disks) != disks || len(vm.NICs) != 1 || vm.NICs[0].MAC != importedMAC {
			return errors.Join(err, fmt.Errorf("the VM is %+v", vm))
		}
		if err := s.awaitBoot(ctx, "moved", 1); err != nil {
			return err
		}
		if err := s.Refused(ctx, []string{"in use by the VM moved"}, words("vm "+verb+" --name twin")...); err != nil {
			return err
		}
		if err := s.verbs(ctx, "delete moved --yes"); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) interruptCreation(ctx context.Context) error {
	cmd := s.Command(ctx, words("vm create gone --image sector"+smallVM)...)
	if err := s.Lab.Start(cmd); err != nil {
		return err
	}
	isListed := func(want bool) func() error {
		return func() error {
			var all api.VMs
			err := s.Query(ctx, &all, "vm", "list")
			listed := slices.ContainsFunc(all.Items, func(vm api.VM) bool { return vm.Name == "gone" })
			if err == nil && listed != want {
				err = fmt.Errorf("the VMs are %+v", all.Items)
			}
			return err
		}
	}
	err := s.Eventually(ctx, isListed(true))
	if err == nil {
		err = cmd.Process.Signal(os.Interrupt)
	}
	cmd.Wait()
	if err != nil || cmd.ProcessState.ExitCode() != 130 {
		return errors.Join(err, fmt.Errorf("the command ended with %s", cmd.ProcessState))
	}
	return s.Eventually(ctx, isListed(false))
}
