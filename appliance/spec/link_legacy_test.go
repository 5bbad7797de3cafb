package spec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/quick"

	"roost/appliance/spec/document"
)

// legacyHost is a valid stored configuration with the legacy defaults.
type legacyHost struct{ *Config }

// Generate combines links of each kind with the fields whose defaults differ.
func (legacyHost) Generate(r *rand.Rand, _ int) reflect.Value {
	pick := func(choices ...string) string { return choices[r.Intn(len(choices))] }
	mapping := func(fields ...string) string {
		var present []string
		for _, field := range fields {
			if field != "" {
				present = append(present, field)
			}
		}
		return "{" + strings.Join(present, ", ") + "}"
	}
	subnet := 0
	link := func(fields ...string) string {
		subnet++
		address := fmt.Sprintf("addresses: [10.%d.0.2/24]", subnet)
		return mapping(append(fields,
			pick("", "", "dhcp4: true", "dhcp6: true", "dhcp4: true, dhcp6: true", address, address,
				fmt.Sprintf("%s, routes: [{to: default, via: 10.%d.0.1, metric: %[2]d}]", address, subnet)),
			pick("", "", "", "accept-ra: true", "accept-ra: false"),
			pick("", "", "", "link-local: []", "link-local: [ipv4]", "link-local: [ipv6]"),
			pick("", "", "", "ignore-carrier: true"),
			pick("", "", "dhcp4-overrides: {route-metric: 200}", "dhcp4-overrides: {use-mtu: true, use-dns: false}"),
			pick("", "", "", "dhcp6-overrides: {route-metric: 300}"),
			pick("", "", "", "mtu: 1500"),
		)...)
	}
	for {
		text := "hostname: h\nnetwork: " + mapping(
			"ethernets: "+mapping("a: {}", "b: {}", "c: "+link(), pick("", "lo: {addresses: [192.0.2.1/32]}")),
			"bonds: {bond0: "+link("interfaces: [a]", "parameters: "+
				pick("{mode: 802.3ad}", "{mode: 802.3ad, lacp-rate: slow}", "{mode: active-backup}"))+"}",
			"bridges: {br0: "+link(pick("", "interfaces: [b]"), pick("", "parameters: "+mapping(
				pick("", "stp: true", "stp: false"), pick("", "forward-delay: 0", "forward-delay: 4"))))+"}",
			pick("", "vlans: {v5: "+link("id: 5", "link: "+pick("bond0", "c"))+"}"),
			pick("", "dummy-devices: {d: "+link()+"}"),
			pick("", "virtual-ethernets: {veth-a: "+link("peer: veth-b")+", veth-b: {peer: veth-a}}"),
			pick("", "subnets: {m: "+mapping("roles: [management], cidr: 10.77.0.0/24, pool: 10.77.0.2-10.77.0.9",
				"link: "+pick("bond0", "br0", "c"), pick("", "vlan: 5", "vlan: 6"), pick("", "mtu: 1500"))+"}"),
		)
		if c, err := readHost([]byte(text)); err == nil {
			return reflect.ValueOf(legacyHost{c})
		}
	}
}

func (h legacyHost) GoString() string { return storedForm(reflect.ValueOf(h.Config)) }

func readHost(text []byte) (*Config, error) {
	c := &Config{}
	if err := document.Read(text, c); err != nil {
		return nil, err
	}
	if err := c.Network.Validate(); err != nil {
		return nil, err
	}
	return c, cmp.Or(c.AssignAddresses(true, nil, func(netip.Addr) bool { return false }), c.Validate())
}

// legacyLinks returns the links of a configuration without netplan's defaults, as sites from before release 0.4 had
// them.
func legacyLinks(c *Config) Links {
	links := c.subnetLinks()
	for _, l := range links {
		l.normalize()
	}
	links.inheritOrLeaseMTUs()
	return links
}

// inEffect describes links with the values that systemd-networkd gets or assumes for the unset fields.
func inEffect(links Links) string {
	for _, l := range links {
		if l.Bond.Mode == LACP {
			l.Bond.LACPRate = cmp.Or(l.Bond.LACPRate, "fast")
		}
		l.DHCP4Overrides.RouteMetric = cmp.Or(l.DHCP4Overrides.RouteMetric, NetworkdMetric)
		l.DHCP6Overrides.RouteMetric = cmp.Or(l.DHCP6Overrides.RouteMetric, NetworkdMetric)
		l.DHCP4Overrides.UseMTU = cmp.Or(l.DHCP4Overrides.UseMTU, new(false))
		if l.LinkLocal == nil && !l.HasIP() {
			l.LinkLocal = []string{}
		}
		l.AcceptRA = cmp.Or(l.AcceptRA, new(l.DHCP4 || l.DHCP6 || l.Autoconfigures))
	}
	return storedForm(reflect.ValueOf(links))
}

// keepsLinks reports whether a migration leaves its argument alone, and yields a valid stored form with the same links.
func keepsLinks(h legacyHost) bool {
	before := h.GoString()
	text, _ := json.Marshal(h.WithNetplanDefaults())
	stored := &Config{}
	if json.Unmarshal(text, stored) != nil || stored.Validate() != nil || h.GoString() != before {
		return false
	}
	again := *stored
	again.NetworkDefaults = LegacyDefaults
	return stored.NetworkDefaults == NetplanDefaults && stored.WithNetplanDefaults() == stored &&
		reflect.DeepEqual(again.WithNetplanDefaults(), stored) && stored.SameLinks(h.Config) &&
		inEffect(stored.Links()) == inEffect(legacyLinks(h.Config))
}

func TestWithNetplanDefaults(t *testing.T) {
	if err := quick.Check(keepsLinks, &quick.Config{MaxCount: 1000, Rand: rand.New(rand.NewSource(95))}); err != nil {
		t.Error(err)
	}
	paths, _ := filepath.Glob("../manager/config/testdata/net*/*.yaml")
	if len(paths) == 0 {
		t.Fatal("there are no examples")
	}
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		if c, err := readHost(text); err != nil || !keepsLinks(legacyHost{c}) {
			t.Errorf("%s changes its links: %v", path, err)
		}
	}
}
