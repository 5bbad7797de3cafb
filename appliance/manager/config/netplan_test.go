package config

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/inventory"
	"roost/appliance/spec"
)

var netplanFiles = flag.String("netplan", "testdata/netplan", "directory of netplan files for TestNetplanFiles")

// allSettings has the less common settings of links.
const allSettings = `
networkDefaults: netplan
network:
  ethernets:
    lo: {addresses: [192.0.2.7/32]}
    eno1: {wakeonlan: true, generic-receive-offload: false}
    eno2:
      dhcp4: true
      dhcp6: true
      link-local: [ipv4, ipv6]
      dhcp4-overrides: {use-domains: route, use-mtu: false, use-ntp: false}
      dhcp6-overrides: {use-domains: route, use-dns: false}
  bonds:
    bond0:
      interfaces: [eno1]
      macaddress: 52-54-00-AB-00-01
      parameters: {mode: balance-xor, transmit-hash-policy: layer3+4, gratuitous-arp: 5}
      addresses: [10.1.0.2/24]
      ignore-carrier: true
      routes: [{to: 10.2.0.0/24, scope: link, mtu: 1400, advertised-mss: 1300}]
  virtual-ethernets: {veth-a: {peer: veth-b}, veth-b: {peer: veth-a, link-local: []}}
`

// section returns a host with the given defaults, and the given YAML in its network section.
func section(t *testing.T, defaults, text string) *spec.Config {
	t.Helper()
	c, err := firstHost([]byte("network: {" + text + "}"))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	c.NetworkDefaults = defaults
	return c
}

// rendered returns the files of the links, each on one line.
func rendered(c *spec.Config) (text string) {
	for _, f := range renderLinks(c) {
		text += strings.TrimPrefix(f.Path, linkFiles) + ": " + strings.Join(strings.Fields(f.Text), " ") + "\n"
	}
	return text
}

// TestNetplanFiles requires each file of a directory to be accepted, or to be refused for a feature that the manual
// excludes. With -v it prints the rendered files.
func TestNetplanFiles(t *testing.T) {
	paths, _ := filepath.Glob(filepath.Join(*netplanFiles, "*.yaml"))
	limits, err := os.ReadFile("../../../docs/start/limits.md")
	if err != nil || len(paths) == 0 {
		t.Fatalf("%d files in %s, %v", len(paths), *netplanFiles, err)
	}
	unsupported := regexp.MustCompile(`do not support ([^:;]+)`)
	accepted := 0
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		c, err := firstHost(text)
		if err != nil {
			feature := unsupported.FindStringSubmatch(err.Error())
			if feature == nil || !strings.Contains(strings.ToLower(string(limits)), strings.ToLower(feature[1])) {
				t.Errorf("%s needs nothing that the manual excludes: %v", path, err)
			}
			t.Logf("%s is refused: %v", filepath.Base(path), err)
			continue
		}
		c.NetworkDefaults = spec.NetplanDefaults
		// Without any NIC, the file can only be a part of a host's network.
		if links := c.Links(); slices.ContainsFunc(links, links.HasNIC) && len(c.Problems()) > 0 {
			t.Errorf("%s: %v", path, c.Problems())
			continue
		}
		accepted++
		t.Logf("%s is accepted:\n%s", filepath.Base(path), rendered(c))
	}
	t.Logf("%d of %d files are accepted", accepted, len(paths))
}

// TestNetplanDefaults renders one file with both sets of defaults, after it has been stored as a host's override.
func TestNetplanDefaults(t *testing.T) {
	const nic = "ethernets: {eno1: {}}, "
	bridge := func(s string) string { return nic + "bridges: {br0: {interfaces: [eno1], " + s + "}}" }
	for _, test := range []struct {
		network, pattern string
		legacy, netplan  bool // the pattern matches
	}{
		{bridge("parameters: {forward-delay: 4}"), "STP=true ForwardDelaySec=4", false, true},
		{bridge("parameters: {}"), "STP=true", false, true},
		{bridge("parameters: {forward-delay: 0}"), "STP=true ForwardDelaySec=2", false, true},
		{bridge("parameters: {stp: no, forward-delay: 4}"), "STP=true", false, false},
		{bridge("dhcp4: true"), "STP=true", false, false},
		{bridge("dhcp4: true"), `DHCPv4\] RouteMetric=100 UseMTU=true .IPv6AcceptRA. RouteMetric=100`, false, true},
		{bridge("dhcp4: true"), "MTUBytes", true, false}, // networkd would ignore the lease's
		{bridge("dhcp4: true, mtu: 9000"), "UseMTU", false, false},
		{bridge("dhcp4: true, dhcp4-overrides: {route-metric: 700}"), "RouteMetric=100", false, false},
		{bridge("addresses: [10.0.0.2/24]"), "br0.network.*ConfigureWithoutCarrier", false, true},
		{bridge("addresses: [10.0.0.2/24], gateway4: 10.0.0.1"), "ConfigureWithoutCarrier", false, false},
		{bridge("addresses: [10.0.0.2/24]"), "br0.network.*IPv6AcceptRA=false", true, false},
		{bridge("accept-ra: false"), "br0.network.*IPv6AcceptRA=false", true, true},
		{bridge(""), "br0.network.*LinkLocalAddressing=no", true, false},
		{bridge(""), "eno1.network.*LinkLocalAddressing=no IPv6AcceptRA=false", true, true},
		{"ethernets: {eno1: {dhcp4: true}}, vlans: {v: {id: 5, link: eno1}}", "MTUBytes", true, false},
		{nic + "bonds: {b: {interfaces: [eno1], parameters: {mode: 802.3ad}}}", "LACPTransmitRate=slow", false, true},
		{
			nic + "subnets: {m: {roles: [management], link: eno1, vlan: 5, " +
				"cidr: 10.0.0.0/24, pool: 10.0.0.2-10.0.0.9}}",
			"(?s)LinkLocalAddressing=no IPv6AcceptRA=false.*IPv6AcceptRA=false", true, true,
		},
	} {
		for defaults, want := range map[string]bool{"": test.legacy, spec.NetplanDefaults: test.netplan} {
			patch := diff(document{}, hostSettings(section(t, defaults, test.network)))
			c, err := derive(&spec.SiteConfig{}, patch, true)
			if err != nil {
				t.Fatal(err)
			}
			if got := rendered(c); regexp.MustCompile(test.pattern).MatchString(got) != want {
				t.Errorf("%s, defaults %q: want a match of %q: %v\n%s", test.network, defaults, test.pattern, want, got)
			}
			differs := rendered(c) != rendered(section(t, "", test.network))
			if c.SameLinks(section(t, "", test.network)) == differs {
				t.Errorf("%s with defaults %q: the files differ: %v; want a trial only then",
					test.network, defaults, differs)
			}
		}
	}
}

func TestLinkSettings(t *testing.T) {
	c, err := firstHost([]byte(allSettings))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"loopback.netdev.*Kind=dummy", "loopback.network.*Address=192.0.2.7/32",
		"eno2.network.*LinkLocalAddressing=yes.*RouteMetric=100 UseNTP=false UseDomains=route .DHCPv6. UseDNS=false",
		"MACAddress=52:54:00:ab:00:01 .* Mode=balance-xor .* GratuitousARP=5 TransmitHashPolicy=layer3",
		"ConfigureWithoutCarrier=true.*Destination=10.2.0.0/24 MTUBytes=1400 TCPAdvertisedMaximumSegmentSize=1300",
		"veth-a.netdev.*Kind=veth.*Peer. Name=veth-b\nveth-a.network.*\nveth-b.network.*LinkLocalAddressing=no",
	} {
		if got := rendered(c); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	for _, test := range [][3]string{
		{"networkDefaults: netplan", "networkDefaults: ubuntu", "line 2: cannot use networkDefaults"},
		{"52-54-00-AB", "53-54-00-AB", "want a unicast address"},
		{"wakeonlan: true", "macaddress: 52:54:00:00:00:01", "a NIC keeps its MAC address"},
		{"[ipv4, ipv6]", "[ip4]", "want a list of ipv4 and ipv6"},
		{"use-domains: route", "use-domains: search", "want true, false or route"},
		{"scope: link", "scope: link, via: 10.1.0.1", "want the scope link for a route without via"},
		{"scope: link", "table: 7", "do not support routing tables"},
		{"peer: veth-a", "peer: eno1", "whose peer is veth-a"},
		{"  bonds:", "  bridges: {b: {parameters: {priority: 1}}}\n  bonds:", `line 13: unknown field "priority"`},
	} {
		if _, err := firstHost([]byte(strings.Replace(allSettings, test[0], test[1], 1))); !strings.Contains(
			fmt.Sprint(err), test[2]) {
			t.Errorf("%s: got %v, want %q", test[1], err, test[2])
		}
	}
	var sent spec.Network // as through the API
	err = json.Unmarshal([]byte(`{"bridges": {"b": {"parameters": {"priority": 1}}}}`), &sent)
	if err := cmp.Or(err, sent.Validate()); !strings.Contains(fmt.Sprint(err), `unknown field "priority"`) {
		t.Errorf("an unknown parameter: %v", err)
	}
}

// TestDefaultsOnTrial rolls back a change of nothing but the defaults.
func TestDefaultsOnTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t, state: memory{}, nics: []NIC{{MTU: 9000}}} // no verification passes
		m.start()
		for n, defaults := range []string{"", spec.NetplanDefaults} {
			c := section(t, defaults, "ethernets: {eno1: {dhcp4: true}}")
			c.Revision = int64(n + 1)
			m.order(t, c)
		}
		if !m.TriesNetwork() {
			t.Error("there is no trial")
		}
		m.run(2*time.Minute, true)
		if m.refused != 2 || strings.Contains(rendered(m.has), "RouteMetric") {
			t.Errorf("%v:\n%s", m.lastErr, rendered(m.has))
		}
	})
}

func TestMACWarnings(t *testing.T) {
	const own, generated = "52:54:00:00:00:01", "aa:00:00:00:00:01"
	const plain, bridged = "ethernets: {eno1: {dhcp4: true}}",
		"ethernets: {eno1: {}}, bridges: {br0: {interfaces: [eno1], dhcp4: true%s}}"
	lease := servers("10.77.0.246/24")
	actual := map[bool][]api.Link{
		false: {{Name: "eno1", Kind: "ethernet", MAC: own, Addresses: lease}},
		true: {
			{Name: "eno1", Kind: "ethernet", MAC: own},
			{Name: "br0", Kind: "bridge", MAC: generated, Lower: servers("eno1"), Addresses: lease},
		},
	}
	for _, test := range [][3]string{
		{plain, fmt.Sprintf(bridged, ""), "br0 gets the MAC address that the host generates instead of " + own},
		{plain, fmt.Sprintf(bridged, ", macaddress: "+own), ""},
		{plain, plain + ", vlans: {v: {id: 5, link: eno1, dhcp4: true}}", ""},
		{fmt.Sprintf(bridged, ""), fmt.Sprintf(bridged, ", mtu: 9000"), ""},
		{fmt.Sprintf(bridged, ""), plain, "eno1 gets the MAC address " + own + " instead of " + generated},
		{fmt.Sprintf(bridged, ", macaddress: "+generated), fmt.Sprintf(bridged, ""), "set macaddress on br0"},
	} {
		machine := &api.Inventory{NICs: []api.NIC{{Name: "eno1", MAC: own}}, Links: actual[test[0] != plain]}
		got := strings.Join(macWarnings(machine, section(t, "", test[0]), section(t, "", test[1])), "\n")
		if !strings.Contains(got, test[2]) || (got == "") != (test[2] == "") || strings.Contains(got, "%!") {
			t.Errorf("%s to %s: got %q, want %q", test[0], test[1], got, test[2])
		}
	}
}

func TestSharedMAC(t *testing.T) {
	o := newRack(t, "a", "b")
	c := section(t, "", "ethernets: {eno1: {}}, "+
		"bridges: {br0: {interfaces: [eno1], dhcp4: true, macaddress: 52:54:00:00:07:07}}")
	if _, err := o.ChangeSite(t.Context(), ann, c.Site()); !strings.Contains(fmt.Sprint(err), "all hosts would have") {
		t.Errorf("in the site configuration: %v", err)
	}
	_, first := o.Change(t.Context(), ann, "a", c)
	if _, err := o.Change(t.Context(), ann, "b", c); first != nil || !strings.Contains(fmt.Sprint(err), "host a has") {
		t.Errorf("on two hosts: %v, %v", first, err)
	}
}

// TestNetworkdLinks has systemd-networkd create a bridge with a MAC address and STP, and a veth pair.
func TestNetworkdLinks(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	a := w.networkd()
	c := section(t, "netplan", "virtual-ethernets: {veth-a: {peer: veth-b}, veth-b: {peer: veth-a}}, "+
		"bridges: {br0: {interfaces: [veth-a], macaddress: 52:54:00:00:07:07, parameters: {forward-delay: 0}, "+
		"addresses: [10.78.0.3/24]}}")
	a.order(t, c)
	w.await("-d link show type bridge", "stp_state 1")
	w.await("address", "10.78.0.3/24")
	w.await("link show veth-a", "master br0")
	links, err := inventory.Links(nil)
	w.check(err)
	status := (&api.Inventory{Links: links}).CompareLinks(c)
	if len(status) != 3 || status[0].Actual.MAC != "52:54:00:00:07:07" || status[2].Actual == nil {
		t.Errorf("got %+v", status)
	}
}

// TestNetworkdLease gives a bridge the MTU of its lease, and netplan's metric.
func TestNetworkdLease(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	w.daemon("ip", "netns", "exec", "peer", "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--no-ping",
		"--leasefile-ro", "--dhcp-range=10.77.0.130,10.77.0.130", "--dhcp-option=option:mtu,1400")
	c := section(t, "netplan", "ethernets: {eth0: {}}, bridges: {br0: {interfaces: [eth0], dhcp4: true}}")
	w.networkd().order(t, c)
	w.await("route", "default via 10.77.0.2 dev br0 proto dhcp src 10.77.0.130 metric 100 ")
	w.await("link show br0", "mtu 1400")
}
