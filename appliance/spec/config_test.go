package spec

import "testing"

// TestConfigValidate tries to smuggle settings through values.
func TestConfigValidate(t *testing.T) {
	for name, c := range map[string]Config{
		"line break in a key":  {Shared: Shared{AuthorizedKeys: []string{"ssh-rsa AAAA x\nssh-rsa BBBB y"}}},
		"options before a key": {Shared: Shared{AuthorizedKeys: []string{`command="sh" ssh-rsa AAAA`}}},
		"line break in a host": {Shared: Shared{Hosts: []string{"10.0.0.1 a\n10.0.0.2 b"}}},
		"section in a server":  {Shared: Shared{NTP: []string{"x\n[Time]"}}},
		"name server":          {Shared: Shared{DNS: []string{"10.0.0.1 10.0.0.2"}}},
		"interface by name":    {Interfaces: []Interface{{MAC: "eth0"}}},
		"address without length": {
			Interfaces: []Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{"10.0.0.1"}}},
		},
		"gateway with line break": {
			Interfaces: []Interface{{MAC: "52:54:00:00:00:01", Gateway: "10.0.0.1\nDHCP=yes"}},
		},
		"address twice": {
			Interfaces: []Interface{
				{MAC: "52:54:00:00:00:01", Addresses: []string{"10.0.0.1/24"}},
				{MAC: "52:54:00:00:00:02", Addresses: []string{"10.0.0.1/16"}},
			},
		},
		"pods in the host's network": {
			Interfaces: []Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{"10.244.3.1/24"}}},
			Shared:     Shared{Components: Components{Kubernetes: &Kubernetes{}}},
		},
		"zone with line break": {
			Interfaces: []Interface{{MAC: "52:54:00:00:00:01", Gateway: "fe80::1%a\nDHCP=yes"}},
		},
		"interface twice": {
			Interfaces: []Interface{{MAC: "52:54:00:00:00:0a"}, {MAC: "52:54:00:00:00:0A", DHCP: true}},
		},
		"a host without a name":    {Shared: Shared{Hosts: []string{"10.0.0.1"}}},
		"a name server by name":    {Shared: Shared{DNS: []string{"dns.example"}}},
		"a path of a key":          {Shared: Shared{AuthorizedKeys: []string{"~/.ssh/id_ed25519.pub"}}},
		"no range to hand out":     {PXE: "dhcp", Provisioning: "52:54:00:00:00:01"},
		"tiny MTU":                 {Interfaces: []Interface{{MAC: "52:54:00:00:00:01", MTU: 20}}},
		"host name":                {Hostname: "a b"},
		"line break in processors": {Shared: Shared{Resources: Resources{CPU: CPUAllocation{Platform: "0\n"}}}},
		"line break in a page size": {
			Shared: Shared{Resources: Resources{HugePages: []HugePages{{Size: "2Mi\n", Count: 1}}}},
		},
	} {
		if err := c.Validate(); err == nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
