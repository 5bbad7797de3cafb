package firewall

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/spec"
	"roost/images"
)

const (
	tableName = "roost-firewall"
	table     = "inet " + tableName
	// removal deletes the table, whether or not it exists.
	removal = "table " + table + "\ndelete table " + table + "\n"

	denied = "denied" // name of the chain, prefix of its sets, and comment of its counter
)

// protocolNumbers replaces /etc/protocols, which an image need not have.
func protocolNumbers() map[string]int {
	return map[string]int{"tcp": 6, "udp": 17, "gre": 47, "esp": 50, "ah": 51, "ospf": 89, "vrrp": 112, "sctp": 132}
}

// program returns the nftables script that replaces the table. The comment of a rule is its index in [policy.rules].
func (p policy) program() string {
	mode := p.config.Firewall.EffectiveMode()
	if mode == spec.FirewallOff {
		return removal
	}
	out := removal + "table " + table + " {\n"
	block := func(head string, lines ...string) {
		out += "\t" + head + " {\n\t\t" + strings.Join(lines, "\n\t\t") + "\n\t}\n"
	}
	for _, family := range []string{"4", "6"} {
		block("set "+denied+family, "type ipv"+family+"_addr . inet_proto . inet_service",
			"size 1024; flags dynamic,timeout; timeout 1h; gc-interval 1m")
	}
	verdict := "drop"
	if mode == spec.FirewallAudit {
		verdict = "accept"
	}
	block("chain "+denied, "meta pkttype { broadcast, multicast } "+verdict,
		"update @denied4 { ip saddr . meta l4proto . th dport counter }",
		"update @denied6 { ip6 saddr . meta l4proto . th dport counter }",
		fmt.Sprintf("counter %s comment %q", verdict, denied))
	var lines []string
	for n, r := range p.rules() {
		lines = append(lines, p.statements(n, r)...)
	}
	block("chain rules", lines...)
	// After kube-proxy and the load balancers' pool, which reject what this would drop silently.
	block("chain input", "type filter hook input priority 10", "iif lo accept", "goto rules")
	// Other hosts cannot filter this node's pods, which are masqueraded.
	pods, hosts := p.set(true, images.FromPods), p.set(true, images.FromHosts)
	if pods != "" && hosts != "" {
		block("chain forward", "type filter hook forward priority 10",
			"ip saddr "+pods+" ip daddr "+hosts+" goto rules")
	}
	return out + "}\n"
}

// statements returns the lines of the n-th rule.
func (p policy) statements(n int, r rule) (lines []string) {
	verdict, sources := "accept", []string{}
	if r.action == deny {
		verdict = "goto " + denied
	}
	if set := p.set(true, r.from...); set != "" {
		sources = append(sources, "ip saddr "+set)
	}
	if set := p.set(false, r.from...); set != "" {
		sources = append(sources, "ip6 saddr "+set)
	}
	if slices.Contains(r.from, images.FromAny) {
		sources = []string{""}
	} else if n > 0 && slices.Equal(r.from, []string{images.FromHosts}) {
		sources = nil // the first rule has accepted them
	}
	for _, match := range p.matches(r.port) {
		for _, source := range sources {
			lines = append(lines, fmt.Sprintf(`%s %s counter %s comment "%d"`, match, source, verdict, n))
		}
		if r.action == restrict {
			lines = append(lines, match+" goto "+denied)
		}
	}
	return lines
}

// set returns the IPv4 or IPv6 networks of sources as an anonymous set, or "" if there are none.
func (p policy) set(ipv4 bool, sources ...string) string {
	var list []string
	for _, network := range p.resolve(sources...) {
		if network.Addr().Is4() == ipv4 {
			list = append(list, format(network))
		}
	}
	if len(list) == 0 {
		return ""
	}
	return "{ " + strings.Join(list, ", ") + " }"
}

// matches returns the alternative expressions for the traffic of a rule.
func (p policy) matches(port images.Port) []string {
	switch {
	case port.Protocol == "":
		return []string{""}
	case port.Protocol == replies:
		return p.replyMatches()
	case port.Protocol == control:
		// IPv6 is reassembled after this hook, so the first fragment decides for the others.
		return []string{"meta l4proto { 1, 2, 58 }", "frag frag-off != 0"}
	case port.Protocol == translated:
		return []string{"ct status dnat"}
	case port.Number == 0:
		return []string{fmt.Sprint("meta l4proto ", protocolNumbers()[port.Protocol])}
	}
	return []string{port.Protocol + " dport " + span(port)}
}

// replyMatches recognizes replies without state: TCP segments that cannot open a connection, and UDP to ephemeral
// ports. It excludes the restricted ports, so that a client that loses access also loses its open connections.
func (p policy) replyMatches() []string {
	low, high := p.ephemeral()
	excluded := map[string][]string{}
	for _, port := range p.declared() {
		first, last := port.Range()
		if !slices.Contains(p.clients(port), images.FromAny) && (port.Protocol == "udp" || first > high || last < low) {
			excluded[port.Protocol] = append(excluded[port.Protocol], span(port))
		}
	}
	except := func(protocol string) string { // nft merges the overlaps in an anonymous set
		return fmt.Sprintf(" %s dport != { %s }", protocol, strings.Join(append(excluded[protocol], "0"), ", "))
	}
	segments := "tcp flags & (syn | ack) != syn" + except("tcp")
	datagrams := "udp dport " + span(udp(low, high)) + except("udp")
	if p.hasPods() {
		return []string{segments, datagrams, "ct direction reply"}
	}
	return []string{segments, datagrams}
}

func span(port images.Port) string { return strings.TrimSuffix(port.String(), "/"+port.Protocol) }
