package firewall

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/netip"
	"testing"

	"go.yaml.in/yaml/v3"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/spec/document"
	"roost/images"
	"roost/recipes"
	"roost/test/scenario"
)

// shipped returns the policy of a host with the ports of all shipped parts, and one of a user's.
func shipped(t *testing.T, config string) policy {
	p := policy{config: &spec.Config{}, ports: []images.Port{tcp(8080, 0)}, members: Members{
		Hosts: parse(self, peer, peer6), NAT: parse(router), Subnets: parse("10.77.0.0/24"),
	}}
	must(t, document.Read([]byte(config), p.config))
	parts, _ := fs.Glob(recipes.FS(), "parts/*.yaml")
	for _, name := range parts {
		var part struct {
			Ports []struct {
				Range string      `yaml:"port"`
				Rest  images.Port `yaml:",inline"`
			}
		}
		text, _ := fs.ReadFile(recipes.FS(), name)
		must(t, yaml.Unmarshal(text, &part))
		for _, entry := range part.Ports {
			port := entry.Rest
			port.Number, port.Last = (spec.FirewallRule{Port: entry.Range}).Range()
			if port.Protocol == "" {
				port.Protocol = "tcp"
			}
			p.ports = append(p.ports, port)
		}
	}
	return p
}

func TestDefaults(t *testing.T) {
	host, outside := newNetwork(t)
	p := shipped(t, "firewall: {mode: enforce}")
	must(t, p.load(t.Context(), host))
	var probes []probe
	for port, admitted := range map[images.Port]int{ // so many of a host, a neighbor and a stranger
		tcp(22, 0): 3, tcp(443, 0): 3, tcp(6080, 0): 3, tcp(6443, 0): 3, tcp(7443, 0): 3, tcp(7480, 0): 3,
		tcp(8080, 0): 3, udp(67, 0): 3, udp(68, 0): 3, udp(69, 0): 3, udp(319, 0): 3, udp(546, 0): 3,
		tcp(3300, 0): 2, tcp(6800, 0): 2, udp(123, 0): 2, udp(7445, 0): 2,
		tcp(2379, 0): 1, tcp(5671, 0): 1, tcp(5900, 0): 1, tcp(7444, 0): 1, tcp(7446, 0): 1, tcp(9100, 0): 1,
		tcp(10250, 0): 1, tcp(16514, 0): 1, tcp(49152, 0): 1, udp(6081, 0): 1, udp(161, 0): 1,
	} {
		host.serve(self, port.Number)
		host.serve(self6, port.Number)
		for from, rank := range map[string]int{peer: 1, peer6: 1, neighbor: 2, stranger: 3, stranger6: 3} {
			probes = append(probes, probe{from, port.Protocol, port.Number, rank <= admitted})
		}
	}
	outside.expect("incoming", self, probes...)
	outside.expect("NAT", self, probe{router, "tcp", 7444, true}, probe{router, "udp", 7445, true},
		probe{router, "udp", 6081, false})
	host.sh("echo 49160 49200 >/proc/sys/net/ipv4/ip_local_port_range") // among the ports of migrations
	for from, to := range map[string]string{self: stranger, self6: stranger6} {
		outside.serve(to, 53)
		host.expect("outgoing", to, probe{from, "tcp", 53, true}, probe{from, "udp", 53, true})
	}
	if n := host.sh("cat /proc/sys/net/netfilter/nf_conntrack_count || echo 0"); n != "0" {
		t.Errorf("%s connections are tracked", n)
	}
}

func TestRoles(t *testing.T) {
	p := shipped(t, `
firewall: {management: [subnet/main]}
network:
  ethernets: {eth0: {}}
  subnets:
    main: {roles: [management], link: eth0, cidr: 10.77.0.0/24}
    boot: {roles: [provisioning], link: eth0, cidr: 192.0.2.0/24, range: 192.0.2.100-192.0.2.199}
    public: {roles: [external], link: eth0, cidr: 198.51.100.0/24}`)
	for _, want := range []probe{
		{office, "tcp", 8069, true}, {office, "tcp", 7443, true}, {office, "tcp", 22, false},
		{neighbor, "tcp", 8069, false}, {neighbor, "tcp", 22, true},
		{stranger, "tcp", 3300, false}, {stranger, "tcp", 7443, false}, {stranger, "tcp", 443, true},
	} {
		if p.admits(netip.MustParseAddr(want.from), want.protocol, want.port) != want.works {
			t.Errorf("want %+v", want)
		}
	}
}

// TestPods has the address translations of kube-proxy and of a node.
func TestPods(t *testing.T) {
	const pod = "10.244.0.5"
	host, outside := newNetwork(t)
	pods := host.attach("pod0", pod)
	host.sh("echo 1 >/proc/sys/net/ipv4/ip_forward; ip route add " + pod + " dev pod0")
	pods.sh("ip route replace default via " + self + " dev eth0 onlink")
	must(t, host.Load(t.Context(), `table ip services {
		chain in { type nat hook prerouting priority -100; tcp dport 81 dnat to `+pod+`:80
			tcp dport 82 dnat to `+self+`:9100; tcp dport 83 dnat to `+self+`:7444; }
		chain out { type nat hook postrouting priority 100; ip saddr `+pod+` masquerade; }
	}`))
	must(t, shipped(t, "{kubernetes: {}, firewall: {management: [hosts]}}").load(t.Context(), host))
	pods.serve(pod, 80)
	outside.expect("a pod of another node", self, probe{remotePod, "tcp", 81, true})
	for address, n := range map[string]*namespace{self: host, peer: outside} {
		n.serve(address, 6081, 6443, 7444, 9100, 10250, 31000)
		pods.expect("to "+address, address, probe{pod, "tcp", 6443, true}, probe{pod, "tcp", 10250, true},
			probe{pod, "udp", 9100, true}, probe{pod, "tcp", 7444, false}, probe{pod, "udp", 6081, false})
	}
	outside.expect("services", self, probe{stranger, "tcp", 81, true}, probe{stranger, "tcp", 82, true},
		probe{stranger, "tcp", 31000, true}, probe{stranger, "tcp", 83, false}, probe{stranger, "tcp", 9100, false})
	host.expect("a probe of the kubelet", pod, probe{self, "tcp", 80, true})
}

// TestRandomRules compares the kernel with the check for lockouts. No rules may deny hosts, or replies.
func TestRandomRules(t *testing.T) {
	random := rand.New(rand.NewPCG(scenario.Seed(t), 0))
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	sources := func() (list []string) {
		for range 1 + random.IntN(3) {
			list = append(list, pick("any", "subnets", "subnet/none", office, "192.0.2.0/24", "0.0.0.0/0", "::/0",
				"2001:db8::/32", peer, "10.0.0.0/8"))
		}
		return list
	}
	host, outside := newNetwork(t)
	ports := []int{22, 3300, 7443, 7444, 9100}
	host.serve(self, ports...)
	host.serve(self6, ports...)
	outside.serve(office, 53)
	p := shipped(t, "{}")
	for range 12 {
		f := &spec.Firewall{Management: sources(), Storage: sources(), Rules: map[string]spec.FirewallRule{
			"tunnel": {Protocol: pick("gre", "esp", "ah", "ospf", "vrrp"), From: sources()},
		}}
		for n := range random.IntN(5) {
			f.Rules[fmt.Sprint("r", n)] = spec.FirewallRule{
				Action: pick("", "deny", "deny"), Port: pick("", "22", "7443", "7000-9100", "1-65535"),
				Protocol: pick("", "tcp", "udp", "sctp"), From: sources(),
			}
		}
		p.config.Firewall = f
		p.disconnected = random.IntN(2) == 0
		must(t, p.config.Validate())
		must(t, p.load(t.Context(), host))
		probes := []probe{{neighbor, "tcp", api.Port, true}}
		for _, from := range []string{peer, neighbor, office, stranger6} {
			for _, port := range ports {
				protocol := pick("tcp", "tcp", "udp")
				works := from == peer || p.admits(netip.MustParseAddr(from), protocol, port)
				probes = append(probes, probe{from, protocol, port, works})
			}
		}
		outside.expect(fmt.Sprint(f), self, probes...)
		host.expect(fmt.Sprint(f), office, probe{self, "tcp", 53, true}, probe{self, "udp", 53, true})
	}
}

func FuzzParseListing(f *testing.F) {
	f.Add([]byte(`{"nftables": [{"set": {"elem": [{"elem": {"val": {"concat": ["::1", 6, 22]}}}]}},
		{"rule": {"comment": "1", "expr": [{"counter": {"packets": 2}}]}}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if l, _ := parseListing(text); len(l.denials) > maxDenials {
			t.Errorf("%d denials", len(l.denials))
		}
	})
}

// TestReload replaces the rules of a large site under traffic, which must not lose a datagram.
func TestReload(t *testing.T) {
	host, outside := newNetwork(t)
	host.serve(self, 6081)
	p := shipped(t, "firewall: {mode: enforce}")
	tunnel := probe{peer, "udp", 6081, true}
	for n := range 3000 {
		p.members.Hosts = append(p.members.Hosts, parse(fmt.Sprintf("10.1.%d.%d", n/100, n%100*2))...)
	}
	c, err := outside.dial(self, tunnel)
	must(t, err)
	defer c.Close()
	done := make(chan error, 1)
	go func() {
		var err error
		for n := 0; n < 5 && err == nil; n++ {
			err = p.load(t.Context(), host)
		}
		done <- err
	}()
	for len(done) == 0 {
		must(t, tunnel.echo(c))
	}
	must(t, <-done)
}
