package live

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/linux"
	"roost/appliance/setup"
	"roost/appliance/trust"
	"roost/updater/boot"
	"roost/updater/install"
)

// keyStores returns the places of the machine key. The second is in memory, and serves if the firmware refuses the
// variable. A container has only that one, on its disk.
func keyStores(root string, b *linux.Boot) []boot.Variables {
	stores := []boot.Variables{{Dir: filepath.Join(root, boot.EFIVars)}, {Dir: filepath.Join(root, linux.StateDir)}}
	if b.Contained() {
		return stores[1:]
	}
	return stores
}

// machineKey returns the key of an earlier boot of a medium, or a new one. The clone of a VM has the same variables,
// but another UUID.
func (s *system) machineKey() (*ecdsa.PrivateKey, error) {
	inventory, err := s.Agent.Inventory()
	if err != nil {
		return nil, err
	}
	uuid := []byte(inventory.System.UUID)
	stores := keyStores(s.Machine.Root, s.Agent.Boot)
	for _, store := range stores {
		text, _ := store.MachineKey() // an unreadable one is replaced
		if key, err := trust.ParseKey(text); err == nil && bytes.HasSuffix(text, uuid) {
			return key, nil
		}
	}
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	text, err := trust.EncodeKey(key)
	if err != nil {
		return nil, err
	}
	for _, store := range stores {
		if err = store.SetMachineKey(append(text, uuid...)); err == nil {
			break
		}
		s.Agent.Log.Warn("cannot store the machine key, so a restart changes the fingerprint", "error", err)
	}
	return key, nil
}

// ForgetKey deletes the machine key of an installed host. Every local user could read it.
func ForgetKey(root string, b *linux.Boot) error {
	store := keyStores(root, b)[0]
	if key, _ := store.MachineKey(); key == nil {
		return nil
	}
	return store.SetMachineKey(nil)
}

// seedOf returns the seed with which this machine resumes its installation on a disk. A complete installation has none,
// because erasing that needs approval.
func seedOf(key *ecdsa.PrivateKey, disk string) []byte {
	if complete, _ := install.Existing(disk, runtime.GOARCH, nil); complete != nil {
		return nil
	}
	return setup.Derive(key, "disk "+disk)
}

// Prepare writes drop-ins for this boot; systemd must then reload its units. The daemon may hold a release in memory
// and set the clock. The machine does not release its lease, which may become its static address.
func Prepare(root string) (err error) {
	for unit, text := range map[string]string{
		"system/roostd.service": "[Service]\nMemoryMax=infinity\nCapabilityBoundingSet=CAP_SYS_TIME\n" +
			"SystemCallFilter=@clock\n",
		"network/90-roost-default.network": "[DHCPv4]\nSendRelease=no\n",
	} {
		dir := filepath.Join(root, "run/systemd", unit+".d")
		err = errors.Join(err, os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/medium.conf", []byte(text), 0o644))
	}
	return err
}

// withoutMedium returns an inventory that does not offer the medium as a disk.
func withoutMedium(read func() (*api.Inventory, error), medium string) func() (*api.Inventory, error) {
	return func() (*api.Inventory, error) {
		all, err := read()
		if err != nil {
			return nil, err
		}
		out := *all
		out.Disks = slices.DeleteFunc(slices.Clone(all.Disks), func(d api.Disk) bool { return d.Path == medium })
		return &out, nil
	}
}

func (s *system) describe(ctx context.Context) (*setup.Machine, error) {
	inventory, err := s.Agent.Inventory()
	if err != nil {
		return nil, err
	}
	m := &setup.Machine{
		Enrollment: api.Enrollment{Inventory: *inventory}, Release: *s.release, Needs: s.needs,
		Contents: map[string][]string{}, Uplinks: s.network.uplinks(), DNS: nameServers(s.Machine.Root),
	}
	for _, d := range inventory.Disks {
		_, interrupted := install.Existing(d.Path, runtime.GOARCH, s.Installer.Seed(cmp.Or(d.ID, d.Path)))
		if interrupted || d.Path == linux.ContainerState {
			continue
		}
		m.Contents[d.Path], err = install.Inspect(ctx, d.Path)
		if err != nil {
			m.Contents[d.Path] = []string{"unknown content (" + err.Error() + ")"}
		}
	}
	return m, nil
}

// installation is a complete installation on a disk.
type installation struct {
	disk    string
	options []boot.Option
}

// findInstallation looks for an installation on a local disk. Among several, it prefers the one that the firmware would
// boot.
func (s *system) findInstallation() {
	inventory, err := s.Agent.Inventory()
	if err != nil || s.Agent.Boot.Contained() {
		return
	}
	var found *installation
	for _, d := range inventory.Disks {
		options, _ := install.Existing(d.Path, runtime.GOARCH, nil)
		if options == nil {
			continue
		}
		if _, next, _ := s.firmware().Next(); found == nil && !d.Remote() || options[0].Partition == next {
			found = &installation{d.Path, options}
		}
	}
	s.occupied.Store(found)
}

func (s *system) firmware() boot.Variables {
	return boot.Variables{Dir: filepath.Join(s.Machine.Root, boot.EFIVars)}
}

// bootDisk reboots into the installation on the disk, even if the firmware prefers the medium.
func (s *system) bootDisk(ctx context.Context) error {
	s.findInstallation()
	if s.occupied.Load() != nil {
		found := s.occupied.Load()
		s.Machine.Console("roost: booting the installation on " + found.disk + "; remove the medium")
		if err := errors.Join(s.firmware().SetFirst(found.options), s.firmware().BootDiskNext()); err != nil {
			s.Machine.Console("roost: " + err.Error())
		}
	}
	return s.Machine.Reboot(ctx)
}
