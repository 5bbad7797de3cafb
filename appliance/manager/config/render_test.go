package config

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/spec"
)

func text(files []File) string {
	var b strings.Builder
	for _, f := range files {
		b.WriteString("-- " + f.Path + " --\n" + f.Text)
	}
	return b.String()
}

func TestRender(t *testing.T) {
	c := &spec.Config{
		Hostname: "controller-0",
		Interfaces: []spec.Interface{
			{MAC: "52:54:00:AA:00:01", Addresses: []string{"10.77.0.2/24"}, Gateway: "10.77.0.1", MTU: 9000},
			{MAC: "52:54:00:aa:00:02", DHCP: true},
		},
		Shared: spec.Shared{
			DNS:            []string{"10.0.0.53"},
			NTP:            []string{"10.0.0.1", "ntp.example"},
			Hosts:          []string{"10.77.0.2 controller"},
			AuthorizedKeys: []string{"ssh-ed25519 AAAA ann"},
		},
	}
	if err := c.Validate(); err != nil {
		t.Fatal(err)
	}
	got := text(Render(c))
	for _, want := range []string{
		"-- etc/hostname --\ncontroller-0\n",
		"127.0.1.1 controller-0\n", "10.77.0.2 controller\n",
		"-- etc/systemd/network/10-roost-00.network --\n[Match]\nPermanentMACAddress=52:54:00:aa:00:01\n\n[Link]\nMTUBytes=9000\n\n[Network]\nLLDP=yes\nAddress=10.77.0.2/24\nGateway=10.77.0.1\n",
		"PermanentMACAddress=52:54:00:aa:00:02\n\n[Network]\nLLDP=yes\nDHCP=yes\nDomains=~local\nDNSDefaultRoute=yes\n\n[DHCPv4]\nClientIdentifier=mac\n",
		"[Resolve]\nDNS=10.0.0.53\n", "[Time]\nNTP=10.0.0.1 ntp.example\n", "ssh-ed25519 AAAA ann\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if discovery := text(Render(&spec.Config{})); !strings.Contains(discovery, "DHCP=yes") {
		t.Errorf("a machine in discovery gets no address:\n%s", discovery)
	}
}

// TestResources holds the files that share processors and memory out.
func TestResources(t *testing.T) {
	one := 1
	for _, test := range []struct {
		name      string
		resources spec.Resources
		want      string
	}{
		{"none", spec.Resources{}, ""},
		{"processors", spec.Resources{CPU: spec.CPUAllocation{Platform: "0-1,33"}},
			"-- etc/systemd/system/init.scope.d/50-roost.conf --\n[Scope]\nAllowedCPUs=0-1,33\n" +
				"-- etc/systemd/system/system.slice.d/50-roost.conf --\n[Slice]\nAllowedCPUs=0-1,33\n" +
				"-- etc/systemd/system/user.slice.d/50-roost.conf --\n[Slice]\nAllowedCPUs=0-1,33\n" +
				"-- etc/systemd/system/roost-latency.service.d/50-roost.conf --\n" +
				"[Service]\nSlice=latency.slice\nCPUAffinity=0-1,33\n" +
				"-- etc/tmpfiles.d/roost.conf --\n" +
				"w- /proc/irq/default_smp_affinity - - - - 00000002,00000003\n" +
				"w- /proc/irq/*/smp_affinity_list - - - - 0-1,33\n" +
				"w- /sys/devices/virtual/workqueue/cpumask - - - - 00000002,00000003\n"},
		{"huge pages", spec.Resources{
			HugePages: []spec.HugePages{{Size: "2Mi", Count: 512}, {Size: "1Gi", Count: 2, Node: &one}},
		},
			"-- etc/tmpfiles.d/roost.conf --\n" +
				"w- /sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages - - - - 512\n" +
				"w- /sys/devices/system/node/node1/hugepages/hugepages-1048576kB/nr_hugepages - - - - 2\n"},
	} {
		c := &spec.Config{Shared: spec.Shared{Resources: test.resources}}
		if err := c.Validate(); err != nil {
			t.Errorf("%s: %v", test.name, err)
		}
		plain := text(Render(&spec.Config{}))
		if got, ok := strings.CutPrefix(text(Render(c)), plain); !ok || got != test.want {
			t.Errorf("%s: got\n%s", test.name, got)
		}
	}
}

// FuzzRender holds that a valid configuration adds no lines of its own.
func FuzzRender(f *testing.F) {
	f.Add("w1", "52:54:00:00:00:01", "10.0.0.1/24", "10.0.0.2", "pool.example", "ssh-ed25519 AAAA ann")
	f.Fuzz(func(t *testing.T, hostname, mac, address, gateway, ntp, key string) {
		c := &spec.Config{
			Hostname:   hostname,
			Interfaces: []spec.Interface{{MAC: mac, Addresses: []string{address}, Gateway: gateway}},
			Shared:     spec.Shared{NTP: []string{ntp}, AuthorizedKeys: []string{key}},
		}
		if c.Validate() != nil {
			return
		}
		plain := &spec.Config{Hostname: "x", Interfaces: []spec.Interface{
			{MAC: "52:54:00:00:00:01", Addresses: []string{"10.0.0.1/24"}, Gateway: gateway},
		}, Shared: spec.Shared{NTP: []string{"x"}, AuthorizedKeys: []string{"ssh-rsa x"}}}
		if got, want := strings.Count(text(Render(c)), "\n"), strings.Count(text(Render(plain)), "\n"); got != want {
			t.Errorf("%d lines, want %d:\n%s", got, want, text(Render(c)))
		}
	})
}

// TestLocalDomain routes .local to each source of name servers, which must still get all other names.
func TestLocalDomain(t *testing.T) {
	link := func(s spec.LinkSettings) spec.Shared {
		return spec.Shared{Network: &spec.Network{Ethernets: map[string]spec.Ethernet{"eth0": {LinkSettings: s}}}}
	}
	for name, c := range map[string]*spec.Config{
		"roost.conf":          {Shared: spec.Shared{DNS: servers("10.0.0.53")}},
		"default.network":     {},
		"10-roost-00.network": {Interfaces: []spec.Interface{{MAC: "52:54:00:00:00:01", DHCP: true}}},
		"eth0.network":        {Shared: link(spec.LinkSettings{DHCP4: true})},
		"0.network": {
			Shared: link(spec.LinkSettings{Nameservers: spec.Nameservers{Addresses: servers("10.0.0.53")}}),
		},
	} {
		if !slices.ContainsFunc(Render(c), func(f File) bool {
			return strings.HasSuffix(f.Path, name) && strings.Contains(f.Text, "Domains=~local\n") &&
				strings.Contains(f.Text, "DNSDefaultRoute=yes\n") == strings.HasSuffix(name, ".network")
		}) {
			t.Errorf("%s does not route .local: %v", name, Render(c))
		}
	}
}

// TestInterfaceBridge gives a bridge the MAC address and the settings of its NIC, and deletes it when it is removed.
func TestInterfaceBridge(t *testing.T) {
	c := &spec.Config{Interfaces: []spec.Interface{{MAC: "52:54:00:00:00:0A", DHCP: true, Bridge: "br-lan"}}}
	for _, want := range []string{
		"20-roost-br-lan.netdev --\n[NetDev]\nName=br-lan\nKind=bridge\nMACAddress=52:54:00:00:00:0a\n",
		"20-roost-br-lan.network --\n[Match]\nName=br-lan\nKind=bridge\n\n[Network]\nDHCP=yes\n",
		"10-roost-00.network --\n[Match]\nPermanentMACAddress=52:54:00:00:00:0a\n\n[Network]\nLLDP=yes\nBridge=br-lan\n",
	} {
		if got := text(Render(c)); !strings.Contains(got, want) {
			t.Errorf("%q is missing in\n%s", want, got)
		}
	}
	root := t.TempDir()
	if err := writeFiles(root, c); err != nil || len(StaleLinks(root, c)) > 0 {
		t.Fatalf("stale links %v, %v", StaleLinks(root, c), err)
	}
	c.Interfaces[0].Bridge = ""
	if !slices.Equal(StaleLinks(root, c), []string{"br-lan"}) {
		t.Errorf("stale links %v", StaleLinks(root, c))
	}
}
