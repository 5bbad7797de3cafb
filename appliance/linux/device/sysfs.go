package device

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/vishvananda/netlink"

	"roost/appliance/api"
	"roost/appliance/linux/inventory"
	"roost/appliance/spec"
)

// The attributes below pciDir are described in Linux's Documentation/ABI/testing/sysfs-bus-pci.
const (
	pciDir     = "sys/bus/pci/"
	vfioDir    = "/dev/vfio/"
	vfioDriver = "vfio-pci"
)

// Kernel is the part of the kernel that changes devices; [Linux] implements it.
type Kernel interface {
	// Write writes an attribute in sysfs.
	Write(path, value string) error
	// Claim opens a disk or a vfio group exclusively. It returns EBUSY if that is in use.
	Claim(path string) (io.Closer, error)
	// SetMAC brings a NIC up, without which its virtual functions have no link, and sets the address of one of them.
	SetMAC(netdev string, function int, mac net.HardwareAddr) error
}

// Linux is the running kernel.
type Linux struct{}

// Write implements [Kernel].
func (Linux) Write(path, value string) error { return os.WriteFile(path, []byte(value+"\n"), 0o200) }

// Claim implements [Kernel].
func (Linux) Claim(path string) (io.Closer, error) {
	return os.OpenFile(path, os.O_RDONLY|os.O_EXCL, 0)
}

// SetMAC implements [Kernel].
func (Linux) SetMAC(netdev string, function int, mac net.HardwareAddr) error {
	link, err := netlink.LinkByName(netdev)
	if err == nil {
		err = netlink.LinkSetUp(link)
	}
	if err != nil {
		return err
	}
	return netlink.LinkSetVfHardwareAddr(link, function, mac)
}

func (b Binder) path(name string) string { return filepath.Join(b.Root, name) }

// set writes an attribute of a function.
func (b Binder) set(address, attribute, value string) error {
	return b.Kernel.Write(b.path(pciDir+"devices/"+address+"/"+attribute), value)
}

// children returns the names in a function's directory that match a pattern.
func (b Binder) children(address, pattern string) []string {
	found, _ := filepath.Glob(b.path(pciDir + "devices/" + address + "/" + pattern)) // the pattern is valid
	for n := range found {
		found[n] = filepath.Base(found[n])
	}
	return found
}

// awaitUdev waits until udev has processed its events. After a timeout, the later checks report what is missing.
func (b Binder) awaitUdev(ctx context.Context) {
	_, _ = b.Run(ctx, nil, "udevadm", "settle", "--timeout=30") // frozen: a verb of udevadm
}

// netdev returns the network interface of a card, or "".
func netdev(machine *api.Inventory, address string) string {
	if nics := machine.Select(spec.Match{Path: address}); len(nics) > 0 {
		return nics[0].Name
	}
	return ""
}

// bind creates the functions of an entry, and binds their driver.
func (p *pass) bind(ctx context.Context, d spec.Device) ([]Function, error) {
	driver := "" // the kernel chooses
	if d.VFIO() {
		driver = vfioDriver
		if _, err := p.Run(ctx, nil, "modprobe", "--all", vfioDriver, "vfio_iommu_type1"); err != nil {
			return nil, err
		}
	}
	if machine := inventory.Read(p.Root); len(machine.Functions(d)) == 0 {
		if err := p.createFunctions(d, netdev(machine, d.PCI)); err != nil {
			return nil, err
		}
	}
	machine := inventory.Read(p.Root)
	if err := machine.CheckGroups(p.Config.Devices, d); err != nil { // new functions may not be isolated
		return nil, err
	}
	for _, f := range machine.Functions(d) {
		if err := p.set(f.Address, "driver_override", driver); err != nil {
			return nil, err
		}
	}
	if d.Functions > 0 {
		if err := p.set(d.PCI, "sriov_drivers_autoprobe", "1"); err != nil {
			return nil, err
		}
	}
	for _, f := range machine.Functions(d) {
		if err := p.probe(f, d.VFIO() != (f.Driver == vfioDriver)); err != nil {
			return nil, err
		}
	}
	if !d.VFIO() {
		p.awaitUdev(ctx) // it loads the driver of the new functions
	}
	return p.functions(inventory.Read(p.Root), d, d.Count())
}

// createFunctions creates virtual functions without a driver, which would configure them as NICs of the host.
func (p *pass) createFunctions(d spec.Device, netdev string) error {
	if err := p.set(d.PCI, "sriov_drivers_autoprobe", "0"); err != nil {
		return err
	}
	if err := p.set(d.PCI, "sriov_numvfs", strconv.Itoa(d.Functions)); err != nil {
		return fmt.Errorf("cannot create %d virtual functions: %w; enable SR-IOV in the firmware", d.Functions, err)
	}
	for n := 0; n < d.Functions && netdev != ""; n++ {
		err := p.Kernel.SetMAC(netdev, n, macOf(p.Host, d.PCI, n))
		if err != nil && !errors.Is(err, syscall.EOPNOTSUPP) {
			return fmt.Errorf("cannot set the MAC address of virtual function %d: %w", n, err)
		}
	}
	return nil
}

// macOf returns the address of a virtual function: unicast, locally administered, and the same in every boot.
func macOf(host, card string, function int) net.HardwareAddr {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%d", host, card, function)) // frozen: networks depend on the result
	return append(net.HardwareAddr{0x02}, sum[:5]...)
}

// probe has the kernel bind a driver to a function that has none. With replace, it first unbinds the current one.
func (b Binder) probe(f api.Device, replace bool) error {
	if replace && f.Driver != "" {
		if err := b.set(f.Address, "driver/unbind", f.Address); err != nil {
			return err
		}
	}
	return b.Kernel.Write(b.path(pciDir+"drivers_probe"), f.Address)
}

// unbind removes the virtual functions of an entry, or gives the card back to the kernel's driver.
func (b Binder) unbind(d spec.Device) error {
	if !changesCard(d) {
		return nil
	}
	if d.Functions > 0 {
		return errors.Join(b.set(d.PCI, "sriov_numvfs", "0"), b.set(d.PCI, "sriov_drivers_autoprobe", "1"))
	}
	card := inventory.Read(b.Root).Function(d.PCI)
	if card == nil {
		return nil
	}
	if err := b.set(d.PCI, "driver_override", ""); err != nil {
		return err
	}
	return b.probe(*card, card.Driver == vfioDriver)
}

// functions returns the functions of an entry, or an error unless there are count of them and all are ready. A probe
// that fails reports no error in sysfs, so only this detects it.
func (b Binder) functions(machine *api.Inventory, d spec.Device, count int) (list []Function, err error) {
	for n, found := range machine.Functions(d) {
		f := Function{Device: found, Entry: d, Index: n, Netdev: netdev(machine, d.PCI)}
		for _, name := range b.children(f.Address, "drm/renderD*") {
			f.Nodes = append(f.Nodes, "/dev/dri/"+name)
		}
		switch {
		case f.Driver == "" || d.VFIO() != (f.Driver == vfioDriver):
			return nil, fmt.Errorf("the driver did not accept %s; the kernel's log has the reason", f.Address)
		case d.VFIO():
			f.Nodes = []string{vfioDir + "vfio", vfioDir + f.Group}
		case d.For == spec.ForPods && len(f.Nodes) == 0:
			return nil, fmt.Errorf("driver %s offers no render node for pods; use driver: vfio", f.Driver)
		}
		list = append(list, f)
	}
	if len(list) != count {
		return nil, fmt.Errorf("it has %d functions instead of %d", len(list), count)
	}
	return list, nil
}
