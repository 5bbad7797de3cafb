package firewall

import (
	"fmt"
	"net/netip"
	"strings"
)

const denied = "denied" // name of the chain, prefix of its sets, and comment of its counter

// tableText collects the sets and chains of an nftables table.
type tableText struct{ blocks []string }

func (t *tableText) block(head string, lines ...string) {
	t.blocks = append(t.blocks, "\t"+head+" {\n\t\t"+strings.Join(lines, "\n\t\t")+"\n\t}\n")
}

// denials adds the chain that records a denied packet, and gives it a verdict.
func (t *tableText) denials(verdict string) {
	lines := []string{"meta pkttype { broadcast, multicast } " + verdict}
	for _, f := range families() {
		t.block("set "+denied+f.version, "type ipv"+f.version+"_addr . inet_proto . inet_service",
			"size 1024; flags dynamic,timeout; timeout 1h; gc-interval 1m")
		lines = append(lines, fmt.Sprintf("meta protocol %s update @%s%s { %[1]s saddr . meta l4proto . th dport counter }",
			f.name, denied, f.version))
	}
	t.block("chain "+denied, append(lines, fmt.Sprintf("counter %s comment %q", verdict, denied))...)
}

// named returns the definition of the table, whose name includes its family.
func (t *tableText) named(name string) string {
	return "table " + name + " {\n" + strings.Join(t.blocks, "") + "}\n"
}

// family is a version of IP, and its name in nftables.
type family struct{ version, name string }

func ipv4() family       { return family{"4", "ip"} }
func families() []family { return []family{ipv4(), {"6", "ip6"}} }

// field returns the expression for a field of the IP header. It also matches in a frame with a VLAN tag.
func (f family) field(name string) string {
	return "meta protocol " + f.name + " " + f.name + " " + name
}

// set returns the networks of this family as an anonymous set, or "" if there are none.
func (f family) set(networks []netip.Prefix) string {
	var list []string
	for _, network := range networks {
		if network.Addr().Is4() == (f == ipv4()) {
			list = append(list, format(network))
		}
	}
	return anonymousSet(list)
}

// anonymousSet returns "" if there are no elements, because nftables has no empty anonymous set.
func anonymousSet(elements []string) string {
	if len(elements) == 0 {
		return ""
	}
	return "{ " + strings.Join(elements, ", ") + " }"
}
