package vmimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/api"
)

// VM is the definition of a virtual machine at its source.
type VM struct {
	Name       string
	CPUs       int
	Memory     int64 // bytes
	Windows    bool
	UEFI       bool
	SecureBoot bool
	TPM        bool
	I440FX     bool // the VM has that chipset instead of Q35
	StartOrder *int
	Disks      []Disk // the VM boots from the first
	NICs       []NIC
	Notes      []string // sentences on what the import leaves out or changes
}

// Disk is a disk of a [VM]. Its bus is empty if the source has none, and otherwise the nearest one that a site has.
type Disk struct {
	api.VMImportDisk
	Origin  string // its volume or file
	content content
}

// NIC is a network interface of a [VM]. All fields but the name may be empty.
type NIC struct {
	Name, Model, MAC string
	Network          string // bridge or port group
	VLAN             int
}

// content reads the chunks of a disk.
type content interface {
	digests(ctx context.Context, indexes []int) ([]string, error)
	read(ctx context.Context, indexes []int, w io.Writer) error
}

// origin is a hypervisor with a VM, or files.
type origin interface {
	// describe reads the definition. Its disks have no size and no content yet.
	describe(context.Context) (*VM, error)
	// attach completes a disk, and checks that it is readable.
	attach(context.Context, *Disk) error
	// blocker returns what the operator must do before the disks stop changing, or "".
	blocker(context.Context) (string, error)
}

// Source is a VM that is open for reading.
type Source struct {
	*VM
	Location string // URL, or the name of the first file
	Running  bool   // its disks could still change when it was opened

	origin origin
	skip   []string
	closer io.Closer
}

// Open opens proxmox://[USER@]HOST[:PORT]/VMID, esxi://[USER@]HOST[:PORT]/NAME, an OVA or OVF file, or disk files.
// skip names the disks and NICs to leave out.
func Open(ctx context.Context, locations, skip []string) (*Source, error) {
	return open(ctx, locations, skip, "/vmfs/volumes")
}

// open is [Open] with the directory of ESXi's datastores.
func open(ctx context.Context, locations, skip []string, datastores string) (_ *Source, err error) {
	s := &Source{skip: skip}
	if strings.Contains(locations[0], "://") {
		err = s.connect(ctx, locations, datastores)
	} else {
		err = s.openFiles(locations)
	}
	if err == nil {
		err = s.load(ctx)
	}
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("cannot import %s: %w", cmp.Or(s.Location, "VM"), err)
	}
	return s, nil
}

// Close closes the files, or the connection.
func (s *Source) Close() {
	if s.closer != nil {
		s.closer.Close()
	}
}

func (s *Source) connect(ctx context.Context, locations []string, datastores string) error {
	u, err := url.Parse(locations[0])
	if err != nil || len(locations) > 1 || u.Scheme != "proxmox" && u.Scheme != "esxi" || u.Hostname() == "" ||
		len(u.Path) < 2 || u.RawQuery+u.Fragment != "" {
		return errors.New("want proxmox://USER@HOST/VMID, esxi://USER@HOST/NAME, or files on this computer")
	}
	if _, has := u.User.Password(); has {
		return errors.New("remove the password from the URL; ssh asks for it")
	}
	name := u.Path[1:]
	s.Location = locations[0]
	if u.Scheme == "proxmox" && strings.Trim(name, "0123456789") != "" {
		return errors.New("want the number of the VM; qm list on the host shows it")
	}
	sh, err := dial(ctx, u)
	if err != nil {
		return err
	}
	s.closer = sh
	s.origin = (&esxi{shell: sh, name: name, volumes: datastores})
	if u.Scheme == "proxmox" {
		s.origin = &proxmox{shell: sh, id: name}
	}
	return nil
}

// load reads the state, the definition and the sizes of the disks.
func (s *Source) load(ctx context.Context) error {
	blocker, err := s.origin.blocker(ctx)
	if err != nil {
		return err
	}
	vm, err := s.origin.describe(ctx)
	if err == nil {
		err = vm.leaveOut(s.skip)
	}
	if err != nil {
		return err
	}
	for i := range vm.Disks {
		if err := s.origin.attach(ctx, &vm.Disks[i]); err != nil {
			return fmt.Errorf("disk %s: %w", vm.Disks[i].Name, err)
		}
	}
	s.VM = vm
	s.Running = blocker != ""
	return nil
}

func (vm *VM) leaveOut(names []string) error {
	var all []string
	for _, d := range vm.Disks {
		all = append(all, d.Name)
	}
	for _, n := range vm.NICs {
		all = append(all, n.Name)
	}
	for _, name := range names {
		if !slices.Contains(all, name) {
			return fmt.Errorf("it has no disk or NIC %q to skip; it has %s", name, strings.Join(all, ", "))
		}
	}
	vm.Disks = slices.DeleteFunc(vm.Disks, func(d Disk) bool { return slices.Contains(names, d.Name) })
	vm.NICs = slices.DeleteFunc(vm.NICs, func(n NIC) bool { return slices.Contains(names, n.Name) })
	if len(vm.Disks) == 0 {
		return errors.New("it has no disk to import; create a VM with roost vm create")
	}
	return nil
}

func (vm *VM) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(vm.Notes, text) {
		vm.Notes = append(vm.Notes, text)
	}
}

func (vm *VM) addDisk(name, bus, origin string) {
	vm.Disks = append(vm.Disks, Disk{VMImportDisk: api.VMImportDisk{Name: name, Bus: bus}, Origin: origin})
}

// addNIC adds a NIC unless it is disconnected, because the site would connect it.
func (vm *VM) addNIC(nic NIC, connected bool) {
	if !connected {
		vm.note("%s is disconnected, and is not imported; roost vm nic add adds a NIC.", nic.Name)
		return
	}
	nic.Model = strings.ToLower(nic.Model)
	nic.MAC = normalMAC(nic.MAC)
	vm.NICs = append(vm.NICs, nic)
}

// replaceController returns the bus for the disks of a controller that a site does not have.
func (vm *VM) replaceController(name string) (bus string) {
	vm.note("The disks move from %s to SATA, for which most guests have a driver; see --disk-bus.", name)
	return "sata"
}

// bootFrom moves the first of the named disks to the front.
func (vm *VM) bootFrom(names []string) {
	for _, name := range names {
		if i := slices.IndexFunc(vm.Disks, func(d Disk) bool { return d.Name == name }); i >= 0 {
			boot := vm.Disks[i]
			vm.Disks = slices.Insert(slices.Delete(vm.Disks, i, i+1), 0, boot)
			return
		}
	}
}

// normalMAC returns a MAC address in lower case with colons. It returns another text as it is.
func normalMAC(text string) string {
	digits := strings.NewReplacer(":", "", "-", "", ".", "").Replace(strings.ToLower(strings.TrimSpace(text)))
	if len(digits) != 12 {
		return strings.TrimSpace(text)
	}
	return strings.Join([]string{digits[:2], digits[2:4], digits[4:6], digits[6:8], digits[8:10], digits[10:]}, ":")
}

// byNumber orders names such as scsi2 before scsi10.
func byNumber(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) }
