package networkpolicy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"roost/appliance/component/kubernetes/kube"
)

// These types are the subsets of core/v1 and networking.k8s.io/v1 objects that policies need.

// servingContainers returns the containers whose ports belong to the pod: sidecars and regular containers.
func servingContainers(p *kube.Pod) []kube.Container {
	sidecars := slices.DeleteFunc(
		slices.Clone(p.Spec.InitContainers),
		func(c kube.Container) bool { return c.RestartPolicy != "Always" },
	)
	return append(sidecars, p.Spec.Containers...)
}

type policy struct {
	Metadata kube.Meta `json:"metadata"`
	Spec     struct {
		PodSelector kube.Selector `json:"podSelector"`
		PolicyTypes []string      `json:"policyTypes"`
		Ingress     []rule        `json:"ingress"`
		Egress      []rule        `json:"egress"`
	} `json:"spec"`
}

// rule is an ingress (From) or egress (To) rule.
type rule struct {
	From  []peer       `json:"from"`
	To    []peer       `json:"to"`
	Ports []policyPort `json:"ports"`
}

type peer struct {
	PodSelector       *kube.Selector `json:"podSelector"`
	NamespaceSelector *kube.Selector `json:"namespaceSelector"`
	IPBlock           *struct {
		CIDR   string   `json:"cidr"`
		Except []string `json:"except"`
	} `json:"ipBlock"`
}

type policyPort struct {
	Protocol string `json:"protocol"`
	Port     any    `json:"port"` // a number, a name, or nothing
	EndPort  int    `json:"endPort"`
}

// snapshot has all inputs for the rules of one node.
type snapshot struct {
	node       string
	pods       map[string]kube.Pod       // pods by namespace/name
	namespaces map[string]kube.Namespace // namespaces by name
	policies   map[string]policy         // policies by namespace/name
	network    string                    // cluster CIDR
}

// Table is the name of our nftables table.
const Table = "inet roost-kubernetes"

// direction is ingress or egress, seen from the pod that policies isolate.
type direction struct {
	name  string // policy type
	chain string // prefix of the pods' chains
	peer  string // match of the other side's address
	own   string // match of the pod's address
	port  string // match of the pod's interface on the host, as the plugin ptp names it
}

func directions() []direction {
	return []direction{
		{"Ingress", "in_", "ip saddr", "ip daddr", `oifname "veth*"`},
		{"Egress", "out_", "ip daddr", "ip saddr", `iifname "veth*"`},
	}
}

// ruleset returns the complete table of this node for nft -f (nft(8)). It replaces the table in one transaction. The
// output is deterministic.
//
// Only pods that a policy isolates have a chain, which returns for allowed traffic and drops the rest. A packet passes
// if neither the sender's nor the receiver's chain drops it. Packets of established connections pass. Traffic from and
// to the node itself bypasses these chains, as the API specifies.
//
// A pod gets its address before the API has it. So if any policy isolates in a direction, a local pod that has not
// been evaluated yet can neither send nor receive. The transaction that adds its chains unblocks it (Network Policies,
// "Pod lifecycle").
func (w snapshot) ruleset() string {
	var chains, jumps strings.Builder
	pods := w.live()
	local := slices.DeleteFunc(slices.Clone(pods), func(p kube.Pod) bool { return p.Spec.NodeName != w.node })
	for _, d := range directions() {
		var elements []string
		for _, p := range local {
			lines, isolated := w.allowed(d, p, pods)
			if !isolated {
				continue
			}
			chain := d.chain + p.Status.PodIP
			elements = append(elements, p.Status.PodIP+" : jump "+chain)
			// a pod always reaches itself
			fmt.Fprintf(&chains, "\tchain %s {\n\t\t%s %s return\n", chain, d.peer, p.Status.PodIP)
			for _, line := range lines {
				chains.WriteString("\t\t" + line + " return\n")
			}
			chains.WriteString("\t\tdrop\n\t}\n")
		}
		if len(elements) > 0 {
			fmt.Fprintf(&jumps, "\t\t%s vmap { %s }\n", d.own, strings.Join(elements, ", "))
		}
		if w.isolates(d.name) {
			jumps.WriteString("\t\t" + d.port + " ")
			if len(local) > 0 {
				jumps.WriteString(d.own + " != { " + strings.Join(addresses(local), ", ") + " } ")
			}
			jumps.WriteString("drop\n")
		}
	}
	return "table " + Table + " {\n}\ndelete table " + Table + "\ntable " + Table + " {\n" + chains.String() +
		"\tchain forward {\n\t\ttype filter hook forward priority filter; policy accept;\n\t\tct state established,related accept\n" + jumps.String() + "\t}\n" +
		"\tchain postrouting {\n\t\ttype nat hook postrouting priority srcnat; policy accept;\n" +
		"\t\tip saddr " + w.network + " ip daddr != " + w.network + " masquerade\n\t}\n}\n"
}

// live returns the pods that have an address of their own, by address.
func (w snapshot) live() (list []kube.Pod) {
	for _, p := range w.pods {
		address, err := netip.ParseAddr(p.Status.PodIP)
		if err == nil && address.Is4() && !p.Spec.HostNetwork && p.Status.Phase != "Succeeded" &&
			p.Status.Phase != "Failed" {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b kube.Pod) int { return strings.Compare(a.Status.PodIP, b.Status.PodIP) })
	return slices.CompactFunc(list, func(a, b kube.Pod) bool { return a.Status.PodIP == b.Status.PodIP })
}

// allowed returns the matches that policies allow to, or from, one pod, and whether any policy isolates it.
func (w snapshot) allowed(d direction, p kube.Pod, pods []kube.Pod) (lines []string, isolated bool) {
	for _, name := range slices.Sorted(maps.Keys(w.policies)) {
		policy := w.policies[name]
		if policy.Metadata.Namespace != p.Metadata.Namespace || !policy.Spec.PodSelector.Matches(p.Metadata.Labels) ||
			!policy.isolates(d.name) {
			continue
		}
		isolated = true
		rules := policy.Spec.Ingress
		if d.name == "Egress" {
			rules = policy.Spec.Egress
		}
		for _, r := range rules {
			lines = append(lines, w.expand(d, p, policy.Metadata.Namespace, r, pods)...)
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines), isolated
}

// isolates reports whether any policy of the cluster has the policy type.
func (w snapshot) isolates(kind string) bool {
	for _, p := range w.policies {
		if p.isolates(kind) {
			return true
		}
	}
	return false
}

// isolates reports whether the policy has the policy type. Without explicit types it has Ingress, and also Egress if
// it has egress rules.
func (p policy) isolates(kind string) bool {
	if len(p.Spec.PolicyTypes) > 0 {
		return slices.Contains(p.Spec.PolicyTypes, kind)
	}
	return kind == "Ingress" || len(p.Spec.Egress) > 0
}

// expand returns a rule's matches: every kind of peer with every port.
func (w snapshot) expand(d direction, p kube.Pod, ns string, r rule, pods []kube.Pod) (lines []string) {
	peers := r.From
	if d.name == "Egress" {
		peers = r.To
	}
	var selected []kube.Pod
	blocks := []string{}
	for _, peer := range peers {
		if peer.IPBlock != nil {
			if match := block(d, peer.IPBlock.CIDR, peer.IPBlock.Except); match != "" {
				blocks = append(blocks, match)
			}
			continue
		}
		for _, other := range pods {
			if w.selects(peer, ns, other) {
				selected = append(selected, other)
			}
		}
	}
	if len(peers) == 0 {
		blocks = []string{""}
		selected = nil
	}
	ports := r.Ports
	if len(ports) == 0 {
		ports = []policyPort{{}}
	}
	for _, port := range ports {
		matched := port.match(p)
		if _, named := port.Port.(string); named && d.name == "Egress" { // the name refers to a port of the peer
			others := selected
			if len(peers) == 0 {
				others = pods
			}
			for _, other := range others {
				for _, m := range port.match(other) {
					lines = append(lines, join(d.peer+" "+other.Status.PodIP, m))
				}
			}
			continue
		}
		for _, m := range matched {
			for _, b := range blocks {
				lines = append(lines, join(b, m))
			}
			if len(selected) > 0 {
				lines = append(lines, join(d.peer+" { "+strings.Join(addresses(selected), ", ")+" }", m))
			}
		}
	}
	return lines
}

// join combines matches into one rule. A rule that matches everything gets an explicit match.
func join(matches ...string) string {
	line := strings.Join(slices.DeleteFunc(matches, func(s string) bool { return s == "" }), " ")
	if line == "" {
		return "meta nfproto ipv4"
	}
	return line
}

func addresses(pods []kube.Pod) (list []string) {
	for _, p := range pods {
		list = append(list, p.Status.PodIP)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// selects reports whether a peer of a policy in the namespace ns selects the pod.
func (w snapshot) selects(peer peer, ns string, p kube.Pod) bool {
	if peer.NamespaceSelector == nil && p.Metadata.Namespace != ns {
		return false
	}
	if peer.NamespaceSelector != nil &&
		!peer.NamespaceSelector.Matches(w.namespaces[p.Metadata.Namespace].Metadata.Labels) {
		return false
	}
	return peer.PodSelector == nil || peer.PodSelector.Matches(p.Metadata.Labels)
}

// block matches a CIDR without its exceptions. IPv6 CIDRs match nothing.
func block(d direction, cidr string, except []string) string {
	prefix, err := netip.ParsePrefix(cidr)
	if err != nil || !prefix.Addr().Is4() {
		return ""
	}
	var holes []string
	for _, e := range except {
		if hole, err := netip.ParsePrefix(e); err == nil && hole.Addr().Is4() {
			holes = append(holes, hole.Masked().String())
		}
	}
	match := d.peer + " " + prefix.Masked().String()
	slices.Sort(holes)
	for _, hole := range slices.Compact(holes) { // not a set, whose elements must not overlap
		match += " " + d.peer + " != " + hole
	}
	return match
}

// match returns the matches for a port of a pod; none if the pod has no port with that name.
func (p policyPort) match(of kube.Pod) (list []string) {
	protocol := strings.ToLower(p.Protocol)
	switch protocol {
	case "":
		protocol = "tcp"
	case "tcp", "udp", "sctp":
	default:
		return nil
	}
	switch port := p.Port.(type) {
	case nil:
		if p.Protocol == "" {
			return []string{""}
		}
		return []string{"meta l4proto " + protocol}
	case float64:
		if port < 1 || port > 65535 || p.EndPort > 65535 {
			return nil
		}
		if p.EndPort > int(port) {
			return []string{fmt.Sprintf("%s dport %d-%d", protocol, int(port), p.EndPort)}
		}
		return []string{fmt.Sprintf("%s dport %d", protocol, int(port))}
	case string:
		for _, c := range servingContainers(&of) {
			for _, declared := range c.Ports {
				kind := strings.ToLower(declared.Protocol)
				if kind == "" {
					kind = "tcp"
				}
				if declared.Name == port && kind == protocol {
					list = append(list, fmt.Sprintf("%s dport %d", protocol, declared.ContainerPort))
				}
			}
		}
	}
	return list
}
