package setup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// NICMapping assigns a NIC of a spare to a link of the host that it replaces.
type NICMapping struct {
	From, To api.NIC
	link     *spec.Link
}

// MapNICs returns a copy of the configuration of a former machine that uses the NICs of this one. choice is empty, a
// list of OLD=NEW with names or MAC addresses, or only NEW if the configuration has one NIC.
func (m *Machine) MapNICs(c *spec.Config, former *api.Inventory, choice string) (*spec.Config, []NICMapping, error) {
	n := &nicMapper{Machine: m, links: c.AllLinks(), free: slices.Clone(m.Enrollment.Inventory.NICs)}
	for _, link := range n.links {
		if link.Kind == spec.KindEthernet {
			missing := api.NIC{Name: link.Name, MAC: link.Match.MAC, Carrier: len(former.NICs) == 0}
			n.open = append(n.open, NICMapping{From: append(former.Select(link.Match), missing)[0], link: link})
		}
	}
	if err := n.choose(choice); err != nil {
		return nil, nil, err
	}
	sameModel := former.System.Product != "" && former.System.Product == m.Enrollment.Inventory.System.Product
	sameCarrier := func(p NICMapping) bool { return p.From.Carrier == (n.uplink(p.To) != nil) }
	n.match(func(p NICMapping) bool { return strings.EqualFold(p.From.MAC, p.To.MAC) && sameCarrier(p) })
	n.match(func(p NICMapping) bool { return p.From.Neighbour != "" && p.From.Neighbour == p.To.Neighbour })
	n.match(n.sameSubnet)
	n.match(func(p NICMapping) bool { return sameModel && p.From.Name == p.To.Name && sameCarrier(p) })
	n.match(sameCarrier)
	if len(n.open) > 0 {
		return nil, nil, fmt.Errorf("cannot determine which NIC replaces %s (%s); connect the same cables as before, or "+
			"add --nic %[1]s=NAME", n.open[0].From.Name, cmp.Or(n.open[0].From.MAC, "missing"))
	}
	out, err := n.rewrite(c)
	return out, n.done, err
}

type nicMapper struct {
	*Machine
	links      spec.Links
	open, done []NICMapping
	free       []api.NIC
}

func (n *nicMapper) take(open, free int) {
	n.open[open].To = n.free[free]
	n.done = append(n.done, n.open[open])
	n.open = slices.Delete(n.open, open, open+1)
	n.free = slices.Delete(n.free, free, free+1)
}

func (n *nicMapper) choose(choice string) error {
	named := func(nic api.NIC, name string) bool { return nic.Name == name || strings.EqualFold(nic.MAC, name) }
	for pair := range strings.FieldsFuncSeq(choice, func(r rune) bool { return r == ',' }) {
		from, to, found := strings.Cut(pair, "=")
		if !found && len(n.open) == 1 {
			from = n.open[0].From.Name
			to = pair
		}
		open := slices.IndexFunc(n.open, func(p NICMapping) bool { return named(p.From, from) })
		free := slices.IndexFunc(n.free, func(nic api.NIC) bool { return named(nic, to) })
		if open < 0 || free < 0 {
			return fmt.Errorf("cannot use --nic %s: want OLD=NEW, with a configured NIC of the old host and one of this "+
				"machine, each at most once", pair)
		}
		n.take(open, free)
	}
	return nil
}

// match takes the pairs that fit, where the choice is unique or has no effect: among the members of one bond, and among
// NICs without a cable.
func (n *nicMapper) match(fits func(NICMapping) bool) {
	for i := 0; i < len(n.open); i++ {
		p := n.open[i]
		first := -1
		candidates := 0
		links := 0
		for at, nic := range slices.Backward(n.free) {
			p.To = nic
			if fits(p) {
				first = at
				candidates++
			}
		}
		if first < 0 {
			continue
		}
		master := n.links.Named(p.link.Master)
		equivalent := true
		for _, other := range n.open {
			other.To = n.free[first]
			if fits(other) {
				bonded := master != nil && master.Kind == spec.KindBond && other.link.Master == master.Name
				links++
				equivalent = equivalent && (other.link == p.link || bonded)
			}
		}
		if equivalent && candidates <= links || !p.From.Carrier && n.uplink(n.free[first]) == nil {
			n.take(i, first)
			i--
		}
	}
}

func (n *nicMapper) uplink(nic api.NIC) *Uplink {
	if i := slices.IndexFunc(n.Uplinks, func(u Uplink) bool { return u.Name == nic.Name }); i >= 0 {
		return &n.Uplinks[i]
	}
	return nil
}

// sameSubnet reports whether the new NIC has an address in an untagged subnet of the old one.
func (n *nicMapper) sameSubnet(p NICMapping) bool {
	u := n.uplink(p.To)
	for l := p.link; l != nil && u != nil; l = n.links.Named(l.Master) {
		if slices.ContainsFunc(l.Prefixes(), func(own netip.Prefix) bool { return u.Reaches(own.Addr()) }) {
			return true
		}
	}
	return false
}

var quotedMAC = regexp.MustCompile(`"[[:xdigit:]]{2}(:[[:xdigit:]]{2}){5}"`)

// rewrite replaces the old MAC addresses in all settings, and each selector that does not match exactly its new NIC.
func (n *nicMapper) rewrite(c *spec.Config) (*spec.Config, error) {
	text, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	text = quotedMAC.ReplaceAllFunc(text, func(mac []byte) []byte {
		for _, p := range n.done {
			if strings.EqualFold(`"`+p.From.MAC+`"`, string(mac)) {
				mac, _ = json.Marshal(p.To.MAC) // a string always marshals
				break
			}
		}
		return mac
	})
	out := &spec.Config{}
	if err := json.Unmarshal(text, out); err != nil || out.Network == nil {
		return out, err
	}
	for _, p := range n.done {
		e := out.Network.Ethernets[p.link.Name]
		if n.Enrollment.Inventory.MACOf(cmp.Or(e.Match, spec.Match{Name: p.link.Name})) != p.To.MAC {
			e.Match = spec.Match{MAC: p.To.MAC}
		}
		if e.SetName != p.To.Name {
			e.SetName = ""
		}
		out.Network.Ethernets[p.link.Name] = e
	}
	return out, nil
}
