package spec

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Config is the committed configuration of one host: all that `roostd render` needs to write /etc, with no network
// and no store.
type Config struct {
	Schema         int         `json:"schema"` // 1
	Revision       int64       `json:"revision,omitempty"`
	Hostname       string      `json:"hostname"`
	Interfaces     []Interface `json:"interfaces,omitempty"` // DHCP on every interface when empty
	DNS            []string    `json:"dns,omitempty"`
	NTP            []string    `json:"ntp,omitempty"`
	Hosts          []string    `json:"hosts,omitempty"`          // "address name…" lines for /etc/hosts
	AuthorizedKeys []string    `json:"authorizedKeys,omitempty"` // of the user admin
	// MAC of the interface on which a controller serves new machines
	Provisioning string `json:"provisioning,omitempty"`
	PXE          string `json:"pxe,omitempty"`   // there: dhcp, proxy, or off
	Range        string `json:"range,omitempty"` // addresses handed out when PXE is dhcp: first-last

	Vote bool `json:"vote,omitempty"` // a worker or storage host is also the witness of two controllers

	Components
	Resources

	SiteAddresses []string `json:"siteAddresses,omitempty"` // on controllers: those of the site, held by the active one

	Alarms Alarms `json:"alarms,omitempty"` // how this host judges kinds of alarms
}

// Interface is the wanted state of one network interface.
type Interface struct {
	MAC       string   `json:"mac"`
	DHCP      bool     `json:"dhcp,omitempty"`
	Addresses []string `json:"addresses,omitempty"` // with prefix length
	Gateway   string   `json:"gateway,omitempty"`
	MTU       int      `json:"mtu,omitempty"`

	// the addresses may be among those that the site hands out: it keeps them for this interface
	Kept bool `json:"kept,omitempty"`

	// Tentative gives up an address that another machine answers for. A host sets it for the stand-in of a missing NIC.
	Tentative bool `json:"-"`
}

// Validate checks that a configuration can be applied: for the operator before anything is written, for the site before
// it keeps one, and for the host before it takes one up. It must accept all that released versions stored; stricter
// rules belong to [Config.Problems].
func (c *Config) Validate() error {
	if err := CheckName(c.Hostname); err != nil {
		return err
	}
	if err := c.validateInterfaces(); err != nil {
		return err
	}
	if err := c.ValidateProvisioning(); err != nil {
		return err
	}
	if err := validateSiteAddresses(c.SiteAddresses); err != nil {
		return err
	}
	if err := c.Spares(c.SiteAddresses); err != nil {
		return err
	}
	if err := c.Components.Validate(c.Interfaces); err != nil {
		return err
	}
	if err := c.Resources.Validate(); err != nil {
		return err
	}
	return c.validateLines()
}

// validateInterfaces demands that every interface and every address is there once.
func (c *Config) validateInterfaces() error {
	listed, taken := map[string]bool{}, map[netip.Addr]string{}
	for _, i := range c.Interfaces {
		if err := i.validate(); err != nil {
			return err
		}
		mac := strings.ToLower(i.MAC)
		if listed[mac] {
			return fmt.Errorf("cannot use interface %s twice: put all its addresses into one entry of interfaces", i.MAC)
		}
		listed[mac] = true
		for _, a := range i.Addresses {
			address := netip.MustParsePrefix(a).Addr() // checked just now
			if other, ok := taken[address]; ok {
				return fmt.Errorf("cannot use address %s twice: interfaces %s and %s; give one of them another",
					address, other, i.MAC)
			}
			taken[address] = i.MAC
		}
	}
	return nil
}

// Has reports whether a valid configuration gives an interface the address host. A name is none.
func (c *Config) Has(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && slices.ContainsFunc(c.Interfaces, func(i Interface) bool {
		return slices.ContainsFunc(i.Addresses, func(a string) bool {
			return netip.MustParsePrefix(a).Addr() == address
		})
	})
}

func (i *Interface) validate() error {
	if _, err := net.ParseMAC(i.MAC); err != nil {
		return fmt.Errorf("cannot use interface %q: want its MAC address", i.MAC)
	}
	for _, a := range i.Addresses {
		if _, err := netip.ParsePrefix(a); err != nil {
			return fmt.Errorf("cannot use address %q of interface %s: want one with prefix length, for example 10.77.0.2/24", a, i.MAC)
		}
	}
	if i.Gateway != "" && !isAddress(i.Gateway) {
		return fmt.Errorf("cannot use gateway %q of interface %s: want an address", i.Gateway, i.MAC)
	}
	if i.MTU < 0 || i.MTU > 65535 || i.MTU > 0 && i.MTU < 576 {
		return fmt.Errorf("cannot use MTU %d of interface %s: want 576 to 65535", i.MTU, i.MAC)
	}
	return nil
}

// isAddress takes no zone: it may hold any character, a line break too.
func isAddress(text string) bool {
	address, err := netip.ParseAddr(text)
	return err == nil && address.Zone() == ""
}

// validateLines checks what becomes lines of files.
func (c *Config) validateLines() error {
	for _, server := range c.DNS {
		if !isAddress(server) {
			return fmt.Errorf("cannot use name server %q (dns): want its address", server)
		}
	}
	for _, server := range c.NTP {
		if server == "" || strings.ContainsAny(server, notInLine+" \t") {
			return fmt.Errorf("cannot use time server %q (ntp): want its name or address", server)
		}
	}
	for _, line := range c.Hosts {
		if words := strings.Fields(line); len(words) < 2 || !isAddress(words[0]) ||
			strings.ContainsAny(line, notInLine) {
			return fmt.Errorf("cannot use %q (hosts): want an address and names, for example 10.77.0.9 registry.example", line)
		}
	}
	for _, key := range c.AuthorizedKeys {
		if !isPublicKey(key) {
			return fmt.Errorf("cannot use SSH key %q (authorizedKeys): want the text of one public key, as in id_ed25519.pub, without options", key)
		}
	}
	return nil
}

// isPublicKey refuses options before the key, which could run a program, and a second line.
func isPublicKey(key string) bool {
	kind, _, ok := strings.Cut(key, " ")
	known := strings.HasPrefix(kind, "ssh-") || strings.HasPrefix(kind, "ecdsa-") || strings.HasPrefix(kind, "sk-")
	return ok && known && !strings.ContainsAny(key, "\n\r\x00")
}

const notInLine = "\n\r\x00#=[]\\"
