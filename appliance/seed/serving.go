package seed

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"

	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/pxe"
)

// Serving is how an interface is to be served.
type Serving struct {
	Mode   string // dhcp, proxy or off
	Range  string // with dhcp, addresses to hand out: FIRST-LAST
	Router string // with dhcp, default gateway of the machines; may be empty
}

// BootInterfaces reads what to serve: NIC=dhcp:FIRST-LAST or NIC=dhcp:FIRST-LAST:ROUTER, NIC=proxy, NIC=off, or the
// name alone, which is served as usual says. What usual leaves out follows from the site, if there is one: it is served
// as its controller will serve it, on the interface that is in its network.
func BootInterfaces(texts []string, usual Serving, site *trust.SiteFile) ([]pxe.Interface, error) {
	if site != nil {
		usual = usual.as(&site.Config)
		if len(texts) == 0 {
			name, err := interfaceToward(site.Controller)
			if err != nil {
				return nil, err
			}
			texts = []string{name}
		}
	}
	if usual.Mode == "" {
		usual.Mode = "dhcp"
	}
	var out []pxe.Interface
	sharing := ""
	for _, text := range texts {
		name, how, own := strings.Cut(text, "=")
		s := usual
		if own {
			parts := append(strings.SplitN(how, ":", 3), "", "")
			s = Serving{parts[0], parts[1], parts[2]}
		} else if s.Mode == "dhcp" {
			if sharing != "" {
				return nil, fmt.Errorf("cannot hand out the same addresses on %s and %s: say for each how to serve it, for example -i %s=dhcp:10.77.0.100-10.77.0.199 -i %s=proxy", sharing, name, sharing, name)
			}
			sharing = name
		}
		i, err := s.on(name)
		if err != nil {
			return nil, err
		}
		out = append(out, *i)
	}
	return out, nil
}

// as fills in how a site's controller serves.
func (s Serving) as(c *spec.Config) Serving {
	if s.Mode == "" {
		s.Mode = c.PXE
		if s.Mode == "off" {
			// somebody else gives addresses there, but the first controller has to be booted all the same
			s.Mode = "proxy"
		}
	}
	if s.Range == "" {
		s.Range = c.Range
	}
	for _, i := range c.Interfaces {
		if s.Router == "" && i.MAC == c.Provisioning {
			s.Router = i.Gateway
		}
	}
	return s
}

func (s Serving) on(name string) (*pxe.Interface, error) {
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
	if i.Network.First, i.Network.Last, err = (&spec.Config{Range: s.Range}).HandsOut(); err != nil {
		return nil, fmt.Errorf("cannot serve %s: %w; give them with --range or with the interface: -i %s=dhcp:FIRST-LAST", name, err, name)
	}
	if s.Router != "" {
		if i.Network.Router, err = netip.ParseAddr(s.Router); err != nil {
			return nil, fmt.Errorf("cannot serve %s: %q is no address of a router", name, s.Router)
		}
	}
	return i, nil
}

// interfaceToward finds the interface by which this computer is in one network with a controller.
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

// DescribeServing describes the served interfaces for people.
func DescribeServing(interfaces []pxe.Interface) string {
	var all []string
	for _, i := range interfaces {
		how := string(i.Mode)
		if i.Mode == pxe.Own {
			how = fmt.Sprintf("dhcp %s-%s", i.Network.First, i.Network.Last)
			if i.Network.Router.IsValid() {
				how += " by " + i.Network.Router.String()
			}
		}
		all = append(all, i.Name+" ("+how+")")
	}
	return strings.Join(all, ", ")
}
