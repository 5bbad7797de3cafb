package pxe

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"roost/pxe/dhcp"
	"roost/pxe/lease"
)

// Mode is the server's DHCP role on an interface. TFTP and HTTP are served in every mode.
type Mode = dhcp.Mode

// Modes.
const (
	Off   = dhcp.Off   // no DHCP; another server's boot options point to this one
	Own   = dhcp.Own   // full DHCP server: addresses and boot options
	Proxy = dhcp.Proxy // proxyDHCP: boot options only; another server assigns addresses
)

// Config configures a Server.
type Config struct {
	Interfaces []Interface
	Assigner   Assigner
	Catalog    Catalog
	Site       Site

	Leases    string        // lease log directory, exclusive to this server; "" = no persistence
	Records   lease.Records // replaces the log; leases still in Leases are migrated
	Lease     time.Duration // lease time for installed hosts; 0 = 10 min
	BootLease time.Duration // lease time for firmware and initrd; extended during downloads; 0 = 5 min

	IPXE         []byte // undionly.kpxe, for BIOS machines; nil = they are refused
	Ports        Ports
	Transfers    int           // total concurrent TFTP transfers; 0 = 1024
	PerHost      int           // concurrent HTTP requests per host; 0 = 8. TFTP allows half as many
	Probe        time.Duration // pause between probes of a foreign DHCP server, a fifth while there is none; 0 = 5 min
	WaitForPorts bool          // wait for ports that are in use instead of failing

	OnEvent func(Event)  // called for each boot step, in order, from one goroutine; may be nil
	Log     *slog.Logger // nil = discard
}

// Interface is one network interface to serve.
type Interface struct {
	Name    string
	MAC     string // address that identifies the NIC if set, because systemd may rename it during boot
	Mode    Mode
	Address netip.Addr // server address; zero = the interface's first that CanUse accepts
	Network Network    // Own mode: the on-link network
	Relayed []Network  // Own mode: networks behind relay agents; Prefix is required
}

// IPv6 reports whether the interface is served over IPv6 instead of IPv4.
func (i *Interface) IPv6() bool { return i.Address.Is6() || i.Network.First.Is6() }

// CanUse reports whether an address of the interface, with its prefix length, can be the server's address.
func (i *Interface) CanUse(own netip.Prefix) bool {
	switch {
	case i.Address.IsValid():
		return own.Addr() == i.Address
	case i.IPv6():
		return own.Contains(i.Network.First)
	}
	return own.Addr().Is4()
}

// Network is an address range and the DHCP options for its clients. DHCPv6 sends none of these options.
type Network struct {
	Prefix       netip.Prefix          // zero = the prefix of the interface's address
	First, Last  netip.Addr            // address range, inclusive
	Reservations map[string]netip.Addr // fixed addresses by MAC ("52:54:00:12:34:56"); need not be in range
	Router       netip.Addr
	DNS, NTP     []netip.Addr
	Domain       string
}

// Ports lets tests run without privileges. Zero values are the standard ports, which DHCPv6 always uses.
type Ports struct {
	DHCP, DHCPClient, BINL, TFTP, HTTP uint16
}

// HTTPPort is the default HTTP port of the boot server.
const HTTPPort = 8069

// Site is the response of /v1/site, from which the initrd learns the location of the control plane.
type Site struct {
	Name          string `json:"name"`
	Controller    string `json:"controller"`    // URL
	CAFingerprint string `json:"caFingerprint"` // sha256:<hex> of the site root CA certificate in DER
}

func (c *Config) fill() {
	for _, d := range []struct {
		field *uint16
		value uint16
	}{
		{&c.Ports.DHCP, dhcp.ServerPort}, {&c.Ports.DHCPClient, dhcp.ClientPort}, {&c.Ports.BINL, dhcp.BINLPort},
		{&c.Ports.TFTP, 69}, {&c.Ports.HTTP, HTTPPort},
	} {
		if *d.field == 0 {
			*d.field = d.value
		}
	}
	if c.PerHost == 0 {
		c.PerHost = 8
	}
	if c.BootLease == 0 {
		c.BootLease = 5 * time.Minute
	}
	if c.Probe == 0 {
		c.Probe = 5 * time.Minute
	}
	if c.OnEvent == nil {
		c.OnEvent = func(Event) {}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
}

// check finds configuration errors that would otherwise surface only at the first request.
func (c *Config) check() error {
	if c.Assigner == nil || c.Catalog == nil {
		return errors.New("cannot serve without Assigner and Catalog")
	}
	if len(c.Interfaces) == 0 {
		return errors.New("cannot serve: no interface is configured")
	}
	seen := map[string]bool{}
	var taken []Network
	for _, i := range c.Interfaces {
		if seen[i.Name] || i.Name == "" {
			return fmt.Errorf("cannot serve interface %q: its name is empty or a duplicate", i.Name)
		}
		seen[i.Name] = true
		switch {
		case i.Mode != Own && i.Mode != Proxy && i.Mode != Off:
			return fmt.Errorf("cannot serve %s: mode %q is not own, proxy or off", i.Name, i.Mode)
		case i.IPv6() && (i.Mode != Own || len(i.Relayed) > 0):
			return fmt.Errorf("cannot serve %s: proxyDHCP and relays need IPv4; use mode dhcp with an IPv6 range",
				i.Name)
		case i.Address.Is6() && i.Network.First.Is4():
			return fmt.Errorf("cannot serve %s: %s is not an IPv4 address, but the range is", i.Name, i.Address)
		case i.Mode != Own:
			continue
		}
		for n, network := range append([]Network{i.Network}, i.Relayed...) {
			if err := network.check(n > 0); err != nil {
				return fmt.Errorf("cannot serve %s: %w", i.Name, err)
			}
			for _, other := range taken {
				if network.overlaps(&other) {
					return fmt.Errorf("cannot serve %s: addresses %s to %s overlap another range", i.Name,
						network.First, network.Last)
				}
			}
			taken = append(taken, network)
		}
	}
	return nil
}

func (n *Network) overlaps(other *Network) bool {
	return n.First.IsValid() && other.First.IsValid() && n.First.Compare(other.Last) <= 0 &&
		other.First.Compare(n.Last) <= 0
}

func (n *Network) check(relayed bool) error {
	if !n.First.IsValid() && len(n.Reservations) == 0 {
		return errors.New("a DHCP network needs an address range or reservations")
	}
	if relayed && !n.Prefix.IsValid() {
		return errors.New("a network behind a relay needs its prefix")
	}
	if !n.Prefix.IsValid() {
		return nil
	}
	for _, a := range []netip.Addr{n.First, n.Last} {
		if a.IsValid() && !n.Prefix.Contains(a) {
			return fmt.Errorf("%s is not in %s", a, n.Prefix)
		}
	}
	return nil
}

// ranges returns the address ranges for the lease store: the networks of all interfaces in Own mode, in order.
func (c *Config) ranges() ([]lease.Range, error) {
	var all []lease.Range
	for _, i := range c.Interfaces {
		if i.Mode != Own {
			continue
		}
		for _, n := range append([]Network{i.Network}, i.Relayed...) {
			r := lease.Range{First: n.First, Last: n.Last, Reserved: map[lease.Key]netip.Addr{}}
			for text, address := range n.Reservations {
				mac, err := net.ParseMAC(text)
				if err != nil || len(mac) != 6 {
					return nil, fmt.Errorf("cannot reserve %s: %q is not an Ethernet address", address, text)
				}
				r.Reserved[lease.Key(mac)] = address
			}
			all = append(all, r)
		}
	}
	return all, nil
}
