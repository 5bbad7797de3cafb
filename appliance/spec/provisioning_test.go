package spec

import (
	"strings"
	"testing"
)

func TestValidateProvisioning(t *testing.T) {
	good := Config{Provisioning: "52:54:00:00:00:01", PXE: "dhcp", Range: "10.77.0.100-10.77.0.199",
		Interfaces: []Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{"10.77.0.2/24"}, Gateway: "10.77.0.1"}}}
	for _, test := range []struct {
		want   string
		change func(*Config)
	}{
		{"", func(*Config) {}},
		{"", func(c *Config) { *c = Config{} }},
		{"", func(c *Config) {
			c.PXE = "proxy"
			c.Range = ""
		}},
		{"", func(c *Config) {
			c.PXE = "off"
			c.Range = ""
			c.Provisioning = ""
		}},
		{"", func(c *Config) { c.Interfaces = nil }}, // it gets its own address by DHCP
		{`mode "both" (pxe): want dhcp, proxy or off`, func(c *Config) { c.PXE = "both" }},
		{"want the MAC address", func(c *Config) { c.Provisioning = "eth0" }},
		{"not among interfaces", func(c *Config) {
			c.PXE = "proxy"
			c.Provisioning = "52:54:00:00:00:02"
		}},
		{"names no interface", func(c *Config) { c.Provisioning = "" }},
		{"want FIRST-LAST", func(c *Config) { c.Range = "" }},
		{"want FIRST-LAST", func(c *Config) { c.Range = "10.77.0.100" }},
		{"want FIRST-LAST", func(c *Config) { c.Range = "10.77.0.199-10.77.0.100" }},
		{"want FIRST-LAST", func(c *Config) { c.Range = "10.0.0.1-fd00::2" }},
		{"outside the controller's subnet", func(c *Config) { c.Range = "fd00::1-fd00::2" }},
		{"only in the last group", func(c *Config) { c.Range = "fd00::1-fd00::1:2" }},
		{"global or unique local", func(c *Config) { c.Range = "fe80::1-fe80::2" }},
		{`"10.77.0.2", which is in use`, func(c *Config) { c.Range = "10.77.0.2-10.77.0.9" }},
		{`"10.77.0.1", which is in use`, func(c *Config) { c.Range = "10.77.0.0-10.77.0.1" }},
		{"outside the controller's subnet 10.77.0.0/24", func(c *Config) { c.Range = "10.77.0.250-10.77.1.5" }},
	} {
		c := good
		test.change(&c)
		err := c.ValidateProvisioning()
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s %q: %v, want %q", c.PXE, c.Range, err, test.want)
		}
	}
}
