package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

const storePort, heartbeatPort, verifyPort = 7444, 7445, 7446

// Actions of rules.
const (
	allow    = "allow"
	deny     = "deny"
	restrict = "restrict" // allow the sources, and deny all others
)

// Traffic that a protocol and a port do not describe.
const (
	replies    = "replies"
	control    = "icmp,igmp"
	translated = "translated"
)

// Sources that only built-in rules have.
const fromNAT, fromFormer = "nat", "former-voters"

// rule is an effective rule. The first that matches decides.
type rule struct {
	action string
	port   images.Port // without a number: all ports; without a protocol: all traffic
	from   []string
	origin string
}

// policy has the inputs of a host's rules.
type policy struct {
	config       *spec.Config
	ports        []images.Port // ports of the release
	members      Members       // no hosts: the site has not listed them
	disconnected bool          // no active controller responds, so the members may be outdated
}

func tcp(first, last int) images.Port { return images.Port{Protocol: "tcp", Number: first, Last: last} }
func udp(first, last int) images.Port { return images.Port{Protocol: "udp", Number: first, Last: last} }

// rules returns the effective rules in order.
func (p policy) rules() (list []rule) {
	add := func(action string, port images.Port, origin string, from ...string) {
		list = append(list, rule{action, port, from, origin})
	}
	all := images.Port{}
	add(allow, all, "the site", images.FromHosts)
	add(allow, images.Port{Protocol: replies}, "outgoing connections", images.FromAny)
	add(allow, images.Port{Protocol: control}, "network control", images.FromAny)
	add(allow, udp(68, 68), "DHCP client", images.FromAny)
	add(allow, udp(546, 546), "DHCPv6 client", images.FromAny)
	add(allow, tcp(api.Port, api.Port), "hosts with a new address", images.FromSubnets)
	add(allow, udp(heartbeatPort, heartbeatPort), "hosts with a new address", images.FromSubnets)
	if len(p.members.NAT) > 0 {
		add(allow, tcp(api.Port, verifyPort), "hosts behind NAT", fromNAT)
		add(allow, udp(heartbeatPort, verifyPort), "hosts behind NAT", fromNAT)
	}
	if len(p.resolve(fromFormer)) > 0 {
		add(allow, tcp(storePort, storePort), "split-brain detection", fromFormer)
	}
	if p.disconnected {
		add(allow, tcp(storePort, storePort), "no active controller", images.FromAny)
		add(allow, udp(heartbeatPort, heartbeatPort), "no active controller", images.FromAny)
	}
	list = append(list, configured(p.config.Firewall, allow)...)
	if p.hasPods() {
		for _, port := range p.declared() {
			if port.From == images.FromHosts {
				add(deny, port, port.Unit, images.FromPods)
			}
		}
		add(allow, all, "Kubernetes", images.FromPods)
	}
	list = append(list, configured(p.config.Firewall, deny)...)
	for _, port := range p.declared() {
		action := restrict
		from := p.clients(port)
		if slices.Contains(from, images.FromAny) {
			action = allow
		}
		add(action, port, cmp.Or(port.Unit, "the release"), from...)
	}
	if p.hasPods() {
		add(allow, images.Port{Protocol: translated}, "services of hostNetwork pods", images.FromAny)
		add(allow, tcp(30000, 32767), "health checks of node ports", images.FromAny)
	}
	add(deny, all, "default", images.FromAny)
	return list
}

// configured returns the operator's rules with an action.
func configured(section *spec.Firewall, action string) (list []rule) {
	rules := section.Rules
	for _, name := range slices.Sorted(maps.Keys(rules)) {
		if r := rules[name]; cmp.Or(r.Action, allow) == action {
			port := tcp(r.Range())
			if r.Protocol != "" || r.Port == "" {
				port.Protocol = r.Protocol
			}
			list = append(list, rule{action, port, r.From, "firewall.rules." + name})
		}
	}
	return list
}

// declared returns the release's ports on the network.
func (p policy) declared() []images.Port { return onNetwork(p.ports) }

// onNetwork omits the ports on the loopback. Narrow ranges come first: that of Ceph contains other ports.
func onNetwork(ports []images.Port) []images.Port {
	list := slices.DeleteFunc(slices.Clone(ports), func(port images.Port) bool { return port.Local })
	width := func(port images.Port) int { first, last := port.Range(); return last - first }
	slices.SortStableFunc(list, func(a, b images.Port) int { return width(a) - width(b) })
	return list
}

// clients returns the sources that a declared port accepts.
func (p policy) clients(port images.Port) []string {
	c := p.config
	switch port.From {
	case "":
	case images.FromManagement:
		if len(c.Firewall.Management) > 0 {
			return c.Firewall.Management
		}
	case images.FromProvisioning:
		// Beside another DHCP server, a relay may bring machines of any subnet.
		if subnet := c.Network.SubnetOf(spec.RoleProvisioning); subnet != "" && c.Network.Subnets[subnet].Range != "" {
			return []string{"subnet/" + subnet}
		}
	case images.FromStorage:
		if len(c.Firewall.Storage) > 0 {
			return c.Firewall.Storage
		}
		if c.Ceph != nil && c.Ceph.Network != "" {
			return []string{images.FromSubnets, c.Ceph.Network}
		}
		return []string{images.FromSubnets} // not only that of the role: Ceph follows it with a delay
	default:
		return []string{port.From}
	}
	return []string{images.FromAny}
}

func (p policy) hasPods() bool {
	return p.config.Kubernetes != nil &&
		slices.ContainsFunc(p.ports, func(port images.Port) bool { return port.Unit == "kubelet.service" })
}

// resolve returns the networks of sources.
func (p policy) resolve(sources ...string) (list []netip.Prefix) {
	for _, source := range sources {
		switch name, named := strings.CutPrefix(source, "subnet/"); {
		case source == images.FromAny:
			return parse("0.0.0.0/0", "::/0")
		case source == images.FromHosts && len(p.members.Hosts) > 0:
			list = append(list, p.members.Hosts...)
		case source == images.FromHosts, source == images.FromSubnets:
			list = slices.Concat(list, p.members.Subnets, subnetsOf(p.config))
		case source == fromFormer:
			list = append(list, without(p.members.Store, slices.Concat(p.members.Hosts, p.members.NAT))...)
		case source == fromNAT:
			list = append(list, p.members.NAT...)
		case source == images.FromPods && p.hasPods():
			list = append(list, parse(p.config.Kubernetes.Defaults().Pods)...)
		case named && p.config.Network != nil:
			list = append(list, p.config.Network.Subnets[name].Prefix())
		default:
			list = append(list, parse(source)...)
		}
	}
	return normalize(list)
}

// ephemeral returns the range of the ports from which this host connects to others.
func (p policy) ephemeral() (first, last int) {
	_, err := fmt.Sscan(p.config.Sysctl["net.ipv4.ip_local_port_range"], &first, &last)
	if err != nil || first < 1 || last < first || last > 65535 {
		return 32768, 60999
	}
	return min(first, 32768), max(last, 60999) // sockets from before the setting keep their ports
}

// admits reports whether a source can open a connection to a port outside the ephemeral range.
func (p policy) admits(source netip.Addr, protocol string, number int) bool {
	if p.config.Firewall.EffectiveMode() != spec.FirewallEnforce || source.IsLoopback() {
		return true
	}
	for _, r := range p.rules() {
		first, last := r.port.Range()
		if cmp.Or(r.port.Protocol, protocol) != protocol || first != 0 && (number < first || number > last) {
			continue
		}
		if listed := contains(p.resolve(r.from...), source); listed || r.action == restrict {
			return listed && r.action != deny
		}
	}
	return false
}

// AdmitsClient reports whether a source can reach the API of a controller with a valid configuration.
func AdmitsClient(c *spec.Config, members Members, source netip.Addr) bool {
	ports := []images.Port{
		{Protocol: "tcp", Number: api.Port, From: images.FromManagement}, {Unit: "kubelet.service", Local: true},
	}
	return policy{config: c, ports: ports, members: members}.admits(source.WithZone(""), "tcp", api.Port)
}
