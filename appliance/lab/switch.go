package lab

import (
	"errors"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
)

// The lab's second network. It exists once a machine has [SecondBridge] as its [Spec].ExtraBridge.
const (
	SecondSubnet  = "10.78.0.0/24"
	SecondGateway = "10.78.0.1" // the bridge's address
	SecondBridge  = "roost1"
)

// Port returns the name of the machine's port on [Bridge], in the lab's namespace.
func (m *Machine) Port() string { return m.portName() }

// nicPort returns the port of the machine's n-th extra NIC, or of its first NIC if n is 0.
func (m *Machine) nicPort(n int) string {
	if n == 0 {
		return m.portName()
	}
	return fmt.Sprint(m.portName(), "-", n)
}

// SetNICCable connects or disconnects the machine's n-th extra NIC, or its first NIC if n is 0.
func (m *Machine) SetNICCable(n int, in bool) error {
	if n < 0 || n > m.ExtraNICs {
		return fmt.Errorf("cannot change the cable of %s: it has no NIC in network %d", m.Name, n+1)
	}
	return m.lab.network.setLink(m.nicPort(n), in)
}

// SetSwitch powers the switch of a network, [Bridge] or [SecondBridge], off or on. While it is off, containers have no
// carrier there, even after a restart. Powering it on plugs in all its cables.
func (l *Lab) SetSwitch(name string, on bool) error {
	set := netlink.LinkSetDown
	if on {
		set = netlink.LinkSetUp
	}
	err := l.network.do(func() error {
		bridge, err := netlink.LinkByName(name)
		if err != nil {
			return fmt.Errorf("%v; roost lab up --second-network creates the second one", err)
		}
		if err := set(bridge); err != nil {
			return err
		}
		links, err := netlink.LinkList()
		for _, port := range links {
			if port.Attrs().MasterIndex == bridge.Attrs().Index {
				err = errors.Join(err, set(port))
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("cannot change the power of switch %s: %v", name, err)
	}
	return nil
}

// addBridge creates a bridge with an address in a /24 subnet, if it does not exist.
func addBridge(name, gateway string) error {
	if _, err := netlink.LinkByName(name); err == nil {
		return nil
	}
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: name, MTU: mtu}}
	if err := netlink.LinkAdd(bridge); err != nil {
		return fmt.Errorf("cannot create bridge %s: %v", name, err)
	}
	address := &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP(gateway), Mask: net.CIDRMask(24, 32)}}
	if err := netlink.AddrReplace(bridge, address); err != nil {
		return fmt.Errorf("cannot set the address of %s: %v", name, err)
	}
	return linkUp(name)
}
