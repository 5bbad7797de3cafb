package spec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Firewall filters the packets that are addressed to a host. A source is an address, a network with prefix length,
// subnet/NAME for one of network.subnets, subnets for all of the site's internal networks, hosts, or any.
type Firewall struct {
	// Mode selects whether denied packets are dropped, or only counted.
	Mode string `json:"mode,omitempty" enum:"enforce,audit,off" default:"enforce"`
	// Management lists the sources that reach SSH, Roost's API and the Kubernetes API. If empty, any does.
	// Roost's API also accepts the site's internal networks.
	Management []string `json:"management,omitempty" example:"[192.0.2.0/24]"`
	// Storage lists the sources that reach Ceph as RBD or CephFS clients. If empty, the site's internal networks
	// do, except for the VMs on the hosts' link.
	Storage []string `json:"storage,omitempty" example:"[hosts]"`
	// Rules are additional rules, by name. Those that allow take precedence over those that deny, and both over the
	// release's ports. No rule denies the site's hosts or pods.
	Rules map[string]FirewallRule `json:"rules,omitempty"`

	// ModeNamed marks a request whose author has chosen the mode. A file may only repeat the stored one.
	ModeNamed bool `json:"-"`
}

// FirewallRule allows or denies incoming connections.
type FirewallRule struct {
	// Action is the verdict for matching packets.
	Action string `json:"action,omitempty" enum:"allow,deny" default:"allow"`
	// Port is a destination port, or a range as FIRST-LAST. If empty, the rule matches all.
	Port string `json:"port,omitempty" example:"9100-9110"`
	// Protocol is the IP protocol. If unset, it is tcp in a rule with a port, and otherwise any.
	Protocol string `json:"protocol,omitempty" enum:"tcp,udp,sctp,gre,esp,ah,ospf,vrrp"`
	// From lists the sources.
	From []string `json:"from" example:"[192.0.2.0/24]"`
}

// Modes of a [Firewall].
const (
	FirewallEnforce = "enforce"
	FirewallAudit   = "audit"
	FirewallOff     = "off"
)

const maxFirewallEntries = 200 // rules, and sources of each

// IsEmpty reports whether the section sets nothing. It may be nil.
func (f *Firewall) IsEmpty() bool {
	return f == nil || f.Mode == "" && len(f.Management)+len(f.Storage)+len(f.Rules) == 0
}

// EffectiveMode returns the mode of a stored section, which may be nil. An empty one is off. Only a site that has not
// been migrated to the defaults of release 0.5 stores that.
func (f *Firewall) EffectiveMode() string {
	if f.IsEmpty() {
		return FirewallOff
	}
	return cmp.Or(f.Mode, FirewallEnforce)
}

// WithMode returns a copy of the section, which may be nil, with a mode.
func (f *Firewall) WithMode(mode string) *Firewall {
	out := *cmp.Or(f, &Firewall{})
	out.Mode = mode
	return &out
}

// NameMode sets ModeNamed if the section, which may be nil, has a mode.
func (f *Firewall) NameMode() {
	if f != nil {
		f.ModeNamed = f.Mode != ""
	}
}

// Equal reports whether two sections, which may be nil, have the same settings.
func (f *Firewall) Equal(other *Firewall) bool {
	a, _ := json.Marshal(cmp.Or(f, &Firewall{})) // plain structs; empty and missing lists are the same
	b, _ := json.Marshal(cmp.Or(other, &Firewall{}))
	return string(a) == string(b)
}

// Range returns the first and the last port of the rule, or zeros if it has no valid ones.
func (r FirewallRule) Range() (first, last int) {
	from, to, several := strings.Cut(r.Port, "-")
	if !several {
		to = from
	}
	a, errFirst := strconv.ParseUint(from, 10, 16)
	b, errLast := strconv.ParseUint(to, 10, 16)
	if errFirst != nil || errLast != nil || a == 0 || b < a {
		return 0, 0
	}
	return int(a), int(b)
}

// sources returns the lists of sources by their fields. The section may be nil.
func (f *Firewall) sources() map[string][]string {
	if f == nil {
		return nil
	}
	lists := map[string][]string{"firewall.management": f.Management, "firewall.storage": f.Storage}
	for name, r := range f.Rules {
		lists["firewall.rules."+name+".from"] = r.From
	}
	return lists
}

func (f *Firewall) validate() error {
	switch {
	case f == nil:
		return nil
	case !slices.Contains([]string{"", FirewallEnforce, FirewallAudit, FirewallOff}, f.Mode):
		return fieldError("firewall.mode", "want enforce, audit or off, not %q", f.Mode)
	case len(f.Rules) > maxFirewallEntries:
		return fieldError("firewall.rules", "want at most %d", maxFirewallEntries)
	}
	for name, r := range sorted(f.Rules) {
		if name == "" || CheckName(name) != nil {
			return fieldError("firewall.rules", "want names of a-z, 0-9 and inner hyphens, not %q", name)
		}
		if err := r.validate("firewall.rules." + name); err != nil {
			return err
		}
	}
	for field, list := range sorted(f.sources()) {
		if len(list) > maxFirewallEntries {
			return fieldError(field, "want at most %d sources", maxFirewallEntries)
		}
		for _, source := range list {
			if err := checkFirewallSource(field, source); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r FirewallRule) validate(field string) error {
	hasPorts := slices.Contains([]string{"", "tcp", "udp", "sctp"}, r.Protocol)
	switch first, _ := r.Range(); {
	case !slices.Contains([]string{"", "allow", "deny"}, r.Action):
		return fieldError(field+".action", "want allow or deny, not %q", r.Action)
	case !hasPorts && !slices.Contains([]string{"gre", "esp", "ah", "ospf", "vrrp"}, r.Protocol):
		return fieldError(field+".protocol", "want tcp, udp, sctp, gre, esp, ah, ospf or vrrp, not %q", r.Protocol)
	case r.Port != "" && !hasPorts:
		return fieldError(field+".port", "the protocol %s has no ports; remove the field", r.Protocol)
	case r.Port != "" && first == 0:
		return fieldError(field+".port",
			"want a port from 1 to 65535, or FIRST-LAST, not %q; protocol is another field", r.Port)
	case len(r.From) == 0:
		return fieldError(field+".from", "want sources, such as [192.0.2.0/24] or [any]")
	case r.Action == "deny" && slices.Contains(r.From, "hosts"):
		return fieldError(field+".from", "the site's hosts cannot be denied; remove hosts")
	}
	return nil
}

func checkFirewallSource(field, source string) error {
	name, named := strings.CutPrefix(source, "subnet/")
	network, err := netip.ParsePrefix(source)
	if isAddress(source) {
		address := netip.MustParseAddr(source)
		network, err = address.Prefix(address.BitLen())
	}
	switch {
	case slices.Contains([]string{"any", "hosts", "subnets"}, source), named && name != "" && CheckName(name) == nil:
	case err != nil || network.Addr().Is4In6():
		return fieldError(field, "want an address, a network such as 192.0.2.0/24, subnet/NAME, subnets, hosts or "+
			"any, not %q", source)
	case network != network.Masked():
		return fieldError(field, "%s is ambiguous; write the network %s or the address %s",
			source, network.Masked(), network.Addr())
	}
	return nil
}

// firewallProblems lists the sources that name no subnet. They match nothing.
func (c *Config) firewallProblems() (problems []string) {
	for field, list := range sorted(c.Firewall.sources()) {
		for _, source := range list {
			name, named := strings.CutPrefix(source, "subnet/")
			if _, found := cmp.Or(c.Network, &Network{}).Subnets[name]; named && !found {
				problems = append(problems, fmt.Sprintf(
					"cannot use source %s (%s): network.subnets has no such entry; write its network", source, field))
			}
		}
	}
	return problems
}
