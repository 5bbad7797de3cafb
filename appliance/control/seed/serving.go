package seed

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/pxe"
)

// Serving configures network boot on one interface.
type Serving struct {
	Mode   string // dhcp, proxy or off
	Range  string // with dhcp, the addresses to lease: FIRST-LAST
	Router string // with dhcp, default gateway of the machines; may be empty
}

// BootInterfaces parses the interfaces to serve: NIC=dhcp:FIRST-LAST, NIC=dhcp:FIRST-LAST:ROUTER, NIC=proxy, NIC=off,
// or only a name, which uses defaults. If there is a site file, its controller's settings complete defaults, and the
// default interface is the one in the controller's subnet.
func BootInterfaces(texts []string, defaults Serving, site *trust.SiteFile) ([]pxe.Interface, error) {
	if site != nil {
		defaults = defaults.withDefaults(site.Config.Flat())
		if len(texts) == 0 {
			name, err := interfaceToward(cmp.Or(api.ProvisioningURL(&site.Config), site.Controller))
			if err != nil {
				return nil, err
			}
			texts = []string{name}
		}
	}
	if defaults.Mode == "" {
		defaults.Mode = "dhcp"
	}
	var out []pxe.Interface
	sharing := ""
	for _, text := range texts {
		name, how, own := strings.Cut(text, "=")
		s := defaults
		if own {
			s = parseServing(how)
		} else if s.Mode == "dhcp" {
			if sharing != "" {
				return nil, fmt.Errorf("cannot lease the same addresses on %s and %s: set a mode for each, for example -i %s=dhcp:10.77.0.100-10.77.0.199 -i %s=proxy", sharing, name, sharing, name)
			}
			sharing = name
		}
		i, err := s.forInterface(name)
		if err != nil {
			return nil, err
		}
		if site != nil && i.IPv6() {
			i.Network.Reservations = reserveController(site, i.Network.First)
		}
		out = append(out, *i)
	}
	return out, nil
}

// parseServing parses MODE[:RANGE[:ROUTER]]. An IPv6 range has no router, so its colons are not separators.
func parseServing(text string) (s Serving) {
	s.Mode, s.Range, _ = strings.Cut(text, ":")
	if first, _, _ := strings.Cut(s.Range, "-"); !strings.Contains(first, ":") {
		s.Range, s.Router, _ = strings.Cut(s.Range, ":")
	}
	return s
}

// reserveController reserves the first controller's static address if it is in the subnet of a range. Router
// advertisements start DHCPv6 even on a static interface, so the installed controller would get a second address.
func reserveController(site *trust.SiteFile, first netip.Addr) map[string]netip.Addr {
	for _, i := range site.Config.Interfaces {
		for _, own := range i.Prefixes() {
			if own.Contains(first) {
				return map[string]netip.Addr{i.MAC: own.Addr()}
			}
		}
	}
	return nil
}

// withDefaults fills empty fields from the configuration of a site's controller.
func (s Serving) withDefaults(c *spec.Config) Serving {
	if s.Mode == "" {
		s.Mode = c.PXE
		if s.Mode == "off" {
			// Another server provides DHCP there, but the first controller must still boot.
			s.Mode = "proxy"
		}
	}
	if s.Range == "" {
		s.Range = c.Range
	}
	for _, i := range c.Interfaces {
		if s.Router == "" && i.ID() == c.Provisioning {
			s.Router = i.Gateway
		}
	}
	return s
}

func (s Serving) forInterface(name string) (*pxe.Interface, error) {
	i := &pxe.Interface{Name: name}
	switch s.Mode {
	case "dhcp":
		i.Mode = pxe.Own
	case "proxy", "off":
		i.Mode = pxe.Mode(s.Mode)
		return i, nil
	default:
		return nil, fmt.Errorf("cannot serve %s in mode %q: want dhcp, proxy or off", name, s.Mode)
	}
	var err error
	i.Network.First, i.Network.Last, err = (&spec.Config{Range: s.Range}).DHCPRange()
	if err != nil {
		return nil, fmt.Errorf("cannot serve %s: %w; set it with --range or with the interface: -i %s=dhcp:FIRST-LAST", name, err, name)
	}
	if s.Router != "" && !i.IPv6() { // IPv6 routers advertise themselves
		i.Network.Router, err = netip.ParseAddr(s.Router)
		if err != nil {
			return nil, fmt.Errorf("cannot serve %s: %q is not a router address", name, s.Router)
		}
	}
	return i, nil
}

// interfaceToward returns this computer's interface in the subnet of a controller.
func interfaceToward(controller string) (string, error) {
	u, err := url.Parse(controller)
	if err != nil {
		return "", fmt.Errorf("cannot use controller address %q: %w", controller, err)
	}
	host := net.ParseIP(u.Hostname())
	list, err := net.Interfaces()
	if err != nil {
		return "", fmt.Errorf("cannot find an interface to serve on: %w", err)
	}
	for _, i := range list {
		addresses, err := i.Addrs()
		if err != nil {
			return "", fmt.Errorf("cannot read addresses of %s: %w", i.Name, err)
		}
		for _, a := range addresses {
			if n, ok := a.(*net.IPNet); ok && n.Contains(host) {
				return i.Name, nil
			}
		}
	}
	return "", fmt.Errorf("cannot find an interface to serve on: this computer has no address in the network of the controller, %s; give it one, or name the interface with -i", u.Hostname())
}

// DescribeServing describes the served interfaces for the operator.
func DescribeServing(interfaces []pxe.Interface) string {
	var all []string
	for _, i := range interfaces {
		how := string(i.Mode)
		if i.Mode == pxe.Own {
			how = fmt.Sprintf("dhcp %s-%s", i.Network.First, i.Network.Last)
			if i.Network.Router.IsValid() {
				how += " via " + i.Network.Router.String()
			}
		}
		all = append(all, i.Name+" ("+how+")")
	}
	return strings.Join(all, ", ")
}
