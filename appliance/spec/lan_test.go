package spec

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func configFromJSON(t *testing.T, fields string) *Config {
	t.Helper()
	c := &Config{}
	if err := json.Unmarshal([]byte("{"+strings.ReplaceAll(fields, "'", `"`)+"}"), c); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestBridgeLAN(t *testing.T) {
	const mac = "52:54:00:00:00:0a"
	const bond = `'ethernets': {'a': {}, 'b': {}},
		'bonds': {'bond0': {'interfaces': ['a', 'b'], 'parameters': {'mode': '802.3ad'}, 'mtu': 9000}}`
	for name, test := range map[string]struct{ config, physical, links string }{
		"DHCP on every NIC": {"", "br-lan", mac + "; br-lan [" + mac + "] " + mac + " DHCP"},
		"a static address": {
			`'interfaces': [{'mac': '52:54:00:00:00:0B', 'addresses': ['10.0.0.2/24']}]`,
			"br-lan", "52:54:00:00:00:0B; br-lan [52:54:00:00:00:0B] 52:54:00:00:00:0b 10.0.0.2/24",
		},
		"a NIC with a VLAN": {
			`'network': {'ethernets': {'a': {'dhcp4': true}}, 'vlans': {'v': {'id': 7, 'link': 'a'}}}`,
			"br-lan", "a; br-lan [a] " + mac + " DHCP; v [br-lan]",
		},
		"a bond with subnets": {
			`'subnetAddresses': {'m': '10.0.0.2'}, 'network': {` + bond + `, 'subnets': {'m': {'roles': ['management'],
				'link': 'bond0', 'vlan': 10, 'cidr': '10.0.0.0/24', 'pool': '10.0.0.2-10.0.0.9'}}}`,
			"br-lan", "a; b; bond0 [a b]; br-lan [bond0]; br-lan.10 [br-lan] 10.0.0.2/24",
		},
		"a bridge of its own": {
			`'network': {'ethernets': {'a': {}}, 'bridges': {'br0': {'interfaces': ['a'], 'dhcp4': true}}}`,
			"br0", "a; br0 [a] DHCP",
		},
	} {
		c := configFromJSON(t, test.config)
		c.OpenStack = NewOpenStack()
		inherited := *c
		before, _ := json.Marshal(inherited)
		for range 2 {
			c.BridgeLAN([]Interface{{MAC: mac, DHCP: true}}, func(Match) string { return mac })
		}
		var links []string
		for _, l := range c.AllLinks() {
			text := fmt.Sprintln(l.Name, l.Lower, l.MAC, map[bool]string{true: "DHCP"}[l.DHCP4],
				strings.Join(l.Addresses, " "))
			links = append(links, strings.Join(strings.Fields(strings.ReplaceAll(text, "[]", "")), " "))
		}
		if got := strings.Join(links, "; "); got != test.links || c.OpenStack.Physical[LAN] != test.physical {
			t.Errorf("%s: got %s on %s, want %s", name, got, c.OpenStack.Physical[LAN], test.links)
		}
		if err := c.Validate(); err != nil || len(c.Problems()) > 0 {
			t.Errorf("%s: %v, %v", name, err, c.Problems())
		}
		if after, _ := json.Marshal(inherited); string(after) != string(before) {
			t.Errorf("%s: the site's settings have changed to %s", name, after)
		}
	}
}

func TestNoBridgeForOwnNIC(t *testing.T) {
	c := configFromJSON(t, `'openstack': {'physical': {'lan': 'eno2'}}`)
	c.BridgeLAN([]Interface{{MAC: "52:54:00:00:00:0a"}}, nil)
	if c.Interfaces != nil {
		t.Errorf("got %+v", c)
	}
}

// TestCloudNetworks checks which networks are invalid, which have problems, and which get a warning.
func TestCloudNetworks(t *testing.T) {
	const host = `'interfaces': [{'mac': '52:54:00:00:00:0a', 'addresses': ['10.0.0.2/24']}],
		'provisioning': '52:54:00:00:00:0a', 'pxe': 'dhcp', 'range': '10.0.0.128-10.0.0.254',
		'siteAddresses': ['10.0.0.10/24']`
	const own = `'physical': 'p', 'subnet': '10.0.0.0/24'`
	for network, want := range map[string]string{
		`'physical': 'p', 'dhcp': 'external'`:             "",
		`'physical': 'p', 'dhcp': 'external', 'vlan': 21`: "",
		`'physical': 'p', 'dhcp': 'external', 'vlan': 20`: "problem: cannot use openstack.networks.x: network v has",
		`'physical': 'p', 'dhcp': 'yes'`:                  "want external",
		`'dhcp': 'external'`:                              "set physical",
		own + `, 'dhcp': 'external'`:                      "remove dhcp",
		`'physical': 'p'`:                                 "is not ADDRESS/LENGTH",
		own:                                               "problem: cannot use openstack.networks.x.range: VMs could",
		own + `, 'range': '10.0.0.2-10.0.0.9'`:            "the host's address 10.0.0.2",
		own + `, 'range': '10.0.0.3-10.0.0.10'`:           "the site address 10.0.0.10",
		own + `, 'range': '10.0.0.200-10.0.0.219'`:        "the DHCP range 10.0.0.128-10.0.0.254",
		own + `, 'range': '10.0.0.11-10.0.0.127'`:         "",
		`'physical': 'p', 'subnet': '10.1.0.0/24'`:        "warning: OpenStack's network x gives VMs any address",
		`'physical': 'local', 'subnet': '10.0.0.0/24'`:    "",
		`'subnet': '10.0.0.0/24'`:                         "",
	} {
		c := configFromJSON(t, host+`, 'openstack': {'physical': {'p': 'eno2', 'local': ''},
			'networks': {'v': {'physical': 'p', 'vlan': 20, 'dhcp': 'external'}, 'x': {`+network+`}}}`)
		got := ""
		if err := c.Validate(); err != nil {
			got = err.Error()
		} else if problems := c.Problems(); len(problems) > 0 {
			got = "problem: " + problems[0]
		} else if warnings := c.Warnings(); len(warnings) > 0 {
			got = "warning: " + warnings[0]
		}
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", network, got, want)
		}
	}
}
