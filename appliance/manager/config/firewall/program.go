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
	// removal deletes the tables, whether or not they exist.
	removal = "table " + table + "\ndelete table " + table + "\n" +
		"table " + guestTable + "\ndelete table " + guestTable + "\n"
)

// protocolNumbers replaces /etc/protocols, which an image need not have.
func protocolNumbers() map[string]int {
	return map[string]int{"tcp": 6, "udp": 17, "gre": 47, "esp": 50, "ah": 51, "ospf": 89, "vrrp": 112, "sctp": 132}
}

// program returns the nftables script that replaces the tables.
func (p policy) program() string { return removal + p.hostProgram() + p.guestProgram() }

// hostProgram returns the table for packets to this host. The comment of a rule is its index in [policy.rules].
func (p policy) hostProgram() string {
	var t tableText
	switch p.config.Firewall.EffectiveMode() {
	case spec.FirewallOff:
		return ""
	case spec.FirewallAudit:
		t.denials("accept")
	default:
		t.denials("drop")
	}
	var lines []string
	for n, r := range p.rules() {
		lines = append(lines, p.statements(n, r)...)
	}
	t.block("chain rules", lines...)
	// After kube-proxy and the load balancers' pool, which reject what this would drop silently.
	t.block("chain input", "type filter hook input priority 10", "iif lo accept", "goto rules")
	// Other hosts cannot filter this node's pods, which are masqueraded.
	pods := ipv4().set(p.resolve(images.FromPods))
	hosts := ipv4().set(p.resolve(images.FromHosts))
	if pods != "" && hosts != "" {
		t.block("chain forward", "type filter hook forward priority 10",
			"ip saddr "+pods+" ip daddr "+hosts+" goto rules")
	}
	return t.named(table)
}

// statements returns the lines of the n-th rule.
func (p policy) statements(n int, r rule) (lines []string) {
	verdict := "accept"
	sources := []string{}
	if r.action == deny {
		verdict = "goto " + denied
	}
	for _, f := range families() {
		if set := f.set(p.resolve(r.from...)); set != "" {
			sources = append(sources, f.name+" saddr "+set)
		}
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
