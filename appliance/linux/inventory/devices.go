package inventory

import (
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

// nics lists the physical network interfaces. It omits bridges, bonds and tunnels, and also virtual functions and
// their representors, which come and go with a new random address each time.
func (r reader) nics() []api.NIC {
	out := []api.NIC{}
	addresses := interfaceAddresses(r.root)
	for _, name := range r.names("sys/class/net") {
		base := "sys/class/net/" + name + "/"
		if !r.exists(base+"device") || r.text(base+"type") != "1" { // ARPHRD_ETHER
			continue
		}
		port := r.text(base + "phys_port_name") // representors are named like pf0vf1 or pf0sf1 (devlink-port(7))
		if r.exists(base+"device/physfn") || strings.Contains(port, "vf") || strings.Contains(port, "sf") {
			continue
		}
		address := r.text(base + "bonding_slave/perm_hwaddr") // a bond member's address file shows the bond's address
		if address == "" {
			address = r.text(base + "address")
		}
		nic := api.NIC{
			Name: name, MAC: strings.ToLower(address), Driver: r.target(base + "device/driver"),
			Bus:     r.target(base + "device"),
			Carrier: r.text(base+"carrier") == "1", NUMA: r.node(base + "device/numa_node"),
			VFs: int(r.number(base + "device/sriov_totalvfs")), Addresses: addresses[name],
		}
		if nic.Driver == "virtio_net" {
			nic.Bus = filepath.Base(filepath.Dir(r.resolve(base + "device")))
		}
		if speed := r.number(base + "speed"); speed > 0 {
			nic.Speed = int(speed)
		}
		out = append(out, nic)
	}
	return out
}

// NetworkDevices returns the names of the network interfaces that have a device. It is much cheaper than [Read].
func NetworkDevices(root string) []string {
	r := reader{root: root}
	return slices.DeleteFunc(r.names("sys/class/net"), func(name string) bool {
		return !r.exists("sys/class/net/" + name + "/device")
	})
}

func (r reader) resolve(name string) string {
	where, err := filepath.EvalSymlinks(r.path(name))
	if err != nil {
		return ""
	}
	return where
}

// interfaceAddresses returns the addresses by interface; it works only for the running machine. It omits deprecated
// addresses, because the site's virtual IPs move between controllers.
func interfaceAddresses(root string) map[string][]string {
	out := map[string][]string{}
	if root != "/" {
		return out
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		return out
	}
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // addresses changed during the dump
		return out
	}
	for _, i := range interfaces {
		for _, a := range list {
			if a.LinkIndex == i.Index && a.IP.IsGlobalUnicast() && a.Flags&unix.IFA_F_DEPRECATED == 0 {
				out[i.Name] = append(out[i.Name], a.IPNet.String())
			}
		}
	}
	return out
}

// devices lists the PCI functions, except bridges.
func (r reader) devices() (out []api.Device) {
	const base = "sys/bus/pci/devices/"
	for _, address := range r.names(base) {
		dir := base + address + "/"
		class := strings.TrimPrefix(r.text(dir+"class"), "0x")
		if class == "" || strings.HasPrefix(class, "06") {
			continue
		}
		out = append(out, api.Device{
			Address: address, Class: class, Vendor: strings.TrimPrefix(r.text(dir+"vendor"), "0x"),
			Device: strings.TrimPrefix(r.text(dir+"device"), "0x"),
			Driver: r.target(dir + "driver"), NUMA: r.node(dir + "numa_node"),
			Group: r.target(dir + "iommu_group"), Parent: r.target(dir + "physfn"),
			MaxFunctions: int(r.number(dir + "sriov_totalvfs")),
		})
	}
	// Reading sriov_numvfs would wait for the device's lock, which a driver holds during a probe or a reset.
	functions := map[string]int{}
	for _, d := range out {
		functions[d.Parent]++
	}
	for n := range out {
		out[n].Functions = functions[out[n].Address]
	}
	return out
}
