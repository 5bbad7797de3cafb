package firewall

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

const maxDenials = 100

// listing is the table as the kernel has it.
type listing struct {
	rules   string            // its definition, without counters
	packets map[string]uint64 // packet counts by the comment of rules
	denials []element

	forged   uint64 // frames of VMs with a host's address
	reserved uint64 // packets of VMs to reserved ports
}

// element is an entry of a set of denials, in the format of libnftables-json(5).
type element struct {
	Elem struct {
		Val     struct{ Concat [3]any }
		Counter struct{ Packets uint64 }
	}
}

var counters = regexp.MustCompile(`"(packets|bytes)": *\d+`)

// parseListing parses the output of nft --json --numeric list table.
func parseListing(text []byte) (listing, error) {
	var all struct{ Nftables []json.RawMessage }
	out := listing{packets: map[string]uint64{}}
	err := json.Unmarshal(text, &all)
	var elements []element
	for _, raw := range all.Nftables {
		var object struct {
			Set *struct {
				Name string
				Elem []element
			}
			Rule struct {
				Comment string
				Expr    []struct{ Counter struct{ Packets uint64 } }
			}
		}
		if err = cmp.Or(err, json.Unmarshal(raw, &object)); object.Set != nil {
			if strings.HasPrefix(object.Set.Name, denied) {
				elements = append(elements, object.Set.Elem...)
			}
			continue
		}
		out.rules += string(counters.ReplaceAll(raw, nil))
		for _, e := range object.Rule.Expr {
			out.packets[object.Rule.Comment] += e.Counter.Packets
		}
	}
	if err != nil {
		return listing{}, fmt.Errorf("cannot read the output of nft: %w", err)
	}
	out.denials = elements
	return out, nil
}

// withGuests adds the listing of the table for VMs.
func (l listing) withGuests(guests listing) listing {
	l.rules += guests.rules
	l.denials = append(l.denials, guests.denials...)
	l.forged = guests.packets[forged]
	l.reserved = guests.packets[denied]
	return l
}

// dropped returns the number of packets that the tables have denied.
func (l listing) dropped() uint64 { return l.packets[denied] + l.forged + l.reserved }

func denialsOf(elements []element) (list []api.FirewallDenial) {
	names := map[string]string{}
	packets := map[api.FirewallDenial]uint64{}
	for name, number := range protocolNumbers() {
		names[strconv.Itoa(number)] = name
	}
	for _, e := range elements {
		key := e.Elem.Val.Concat
		protocol := fmt.Sprint(key[1])
		d := api.FirewallDenial{Source: fmt.Sprint(key[0]), Protocol: cmp.Or(names[protocol], protocol)}
		if port, _ := key[2].(float64); slices.Contains([]string{"tcp", "udp", "sctp"}, d.Protocol) {
			d.Port = int(port)
		}
		packets[d] += e.Elem.Counter.Packets
	}
	for d, n := range packets {
		d.Packets = n
		list = append(list, d)
	}
	return mostFrequent(list)
}

// mostFrequent sorts a list, and returns its first [maxDenials].
func mostFrequent(list []api.FirewallDenial) []api.FirewallDenial {
	slices.SortFunc(list, byFrequency)
	return list[:min(len(list), maxDenials)]
}

func byFrequency(a, b api.FirewallDenial) int {
	return cmp.Or(cmp.Compare(b.Packets, a.Packets), cmp.Compare(a.Source, b.Source), a.Port-b.Port)
}

// describe adds the details of a loaded policy to a status.
func (l listing) describe(p policy, s *api.FirewallStatus) {
	s.Denials = denialsOf(l.denials)
	s.Sources = map[string][]string{}
	if p.filtersGuests() {
		vms := []string{"vms"}
		origin := "VMs on the hosts' link"
		s.Rules = []api.FirewallEntry{
			{Action: deny, Match: "forged addresses", From: vms, Origin: origin, Packets: l.forged},
			{Action: deny, Match: "reserved ports", From: vms, Origin: origin, Packets: l.reserved},
		}
	}
	if p.config.Firewall.EffectiveMode() == spec.FirewallOff {
		return
	}
	for n, r := range p.rules() {
		match := cmp.Or(r.port.Protocol, "all")
		if r.port.Number != 0 {
			match = r.port.String()
		}
		s.Rules = append(s.Rules, api.FirewallEntry{
			Action: r.action, Match: match, From: r.from, Origin: r.origin, Packets: l.packets[strconv.Itoa(n)],
		})
		for _, source := range r.from {
			if source == images.FromAny || len(parse(source)) > 0 || s.Sources[source] != nil {
				continue
			}
			for _, network := range p.resolve(source) {
				s.Sources[source] = append(s.Sources[source], format(network))
			}
		}
	}
}

func format(network netip.Prefix) string {
	if network.IsSingleIP() {
		return network.Addr().String()
	}
	return network.String()
}
