package command

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/trust"
)

// TestInitNetwork refuses a network on which the first controller cannot work, and chooses a DHCP range that fits.
func TestInitNetwork(t *testing.T) {
	const own = "addresses: [10.77.0.2/24]"
	for network, want := range map[string]string{
		"bridges: {br0: {" + own + "}}":                                "network.bridges.br0: it has no NIC",
		"dummy-devices: {d: {" + own + "}}":                            "network.dummy-devices.d: it has no NIC",
		"ethernets: {a: {dhcp4: true}}, bridges: {br0: {" + own + "}}": "10.77.0.2, but no NIC",
		"ethernets: {a: {" + own + ", gateway4: 10.77.0.255}}":         "network or broadcast address",
		"ethernets: {a: {" + own + ", dhcp6: true, mtu: 1000}}":        "IPv6 needs at least 1280",
		"ethernets: {a: {" + own + ", gateway4: 10.77.0.254}}":         "get 10.77.0.131-10.77.0.253",
		"ethernets: {a: {addresses: [10.77.0.2/25]}}":                  "get 10.77.0.64-10.77.0.126",
		"ethernets: {a: {dhcp4: true}}":                                "serves no network boot",

		"ethernets: {a: {" + own + "}}, dummy-devices: {d: {addresses: [192.0.2.1/32]}}": "created",

		"ethernets: {a: {}}, subnets: {m: {roles: [management], cidr: 10.77.0.0/24, link: a, " +
			"pool: 10.77.0.2-10.77.0.199}}": "get 10.77.0.200-10.77.0.254",
		"ethernets: {a: {match: {macaddress: '52:54:00:AA:BB:CC'}}, b: {match: {macaddress: '52:54:00:aa:bb:cc'}}}, " +
			"bonds: {bond0: {interfaces: [a, b], parameters: {mode: active-backup}, " + own + "}}": "the same NIC",
	} {
		t.Setenv("XDG_CONFIG_HOME", t.TempDir())
		var out bytes.Buffer
		c := siteInitCommand()
		c.SetIn(strings.NewReader("network: {" + network + "}"))
		c.SetOut(&out)
		c.SetErr(&out)
		c.SetArgs(append(strings.Fields("--name s --address 10.77.0.2/24 --mac 52:54:00:aa:bb:cc --dns 10.77.0.130 "+
			"--network -"), filepath.Join(t.TempDir(), "s")))
		c.SilenceUsage = true
		if got := fmt.Sprint(c.Execute(), &out); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", network, got, want)
		}
	}
}

// TestInitLAN puts the VMs of a new site on its LAN.
func TestInitLAN(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	c := siteInitCommand()
	dir := t.TempDir()
	c.SetOut(io.Discard)
	c.SetArgs(append(strings.Fields("--name s --address 10.77.0.2/24 --mac 52:54:00:aa:bb:cc --openstack"), dir))
	if err := c.Execute(); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(filepath.Join(dir, "site.yaml"))
	file, err := trust.ParseSite(text)
	if err != nil || file.Config.Interfaces[0].Bridge != "br-lan" || !file.Config.OpenStack.HasExternalDHCP() {
		t.Fatalf("%v\n%s", err, text)
	}
	if file.First.Personality != "all-in-one" {
		t.Errorf("the first host has the personality %q, and runs no VMs", file.First.Personality)
	}
}
