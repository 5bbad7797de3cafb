package spec

import (
	"strings"
	"testing"
)

func TestSiteAddresses(t *testing.T) {
	for _, test := range []struct{ addresses, want string }{
		{"", ""},
		{"10.77.0.100/24", ""},
		{"10.77.0.100/24 fd00:77::100/64", ""},
		{"10.77.0.0/31", ""}, // RFC 3021
		{"10.77.0.100", "want an address with prefix length, for example 10.77.0.100/24"},
		{"fe80::1%eth0/64", "want an address with prefix length"},
		{"https://10.77.0.100", "want an address with prefix length"},
		{"10.77.0.100/32", "want the prefix length of the controllers' subnet"},
		{"10.77.0.0/24", "network or broadcast address of 10.77.0.0/24"},
		{"10.77.0.255/24", "network or broadcast address"},
		{"fd00:77::/64", "network or broadcast address of fd00:77::/64"},
		{"127.0.0.1/8", "not a global unicast address"},
		{"fe80::1/64", "not a global unicast address"},
		{"::ffff:10.77.0.100/120", "not a global unicast address"},
		{"10.77.0.100/24 10.77.0.101/24", "10.77.0.100/24 is already set; want at most one IPv4 and one IPv6"},
		{"fd00::1/64 fd00::2/64", "fd00::1/64 is already set"},
	} {
		site := &SiteConfig{Addresses: strings.Fields(test.addresses)}
		err := site.Validate()
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", test.addresses, err, test.want)
		}
	}
}

func TestSiteAddressesUnused(t *testing.T) {
	host := &Config{
		Hostname: "controller-0", Provisioning: "52:54:00:00:00:01", PXE: "dhcp", Range: "10.77.0.100-10.77.0.199",
		Interfaces: []Interface{{
			MAC: "52:54:00:00:00:01", Addresses: []string{"10.77.0.2/24", "fd00:77::2/64"}, Gateway: "10.77.0.1",
		}},
	}
	for address, want := range map[string]string{
		"10.77.0.50/24":    "",
		"fd00:77::50/64":   "",
		"10.77.0.2/24":     "host controller-0 uses it",
		"fd00:77:0::2/64":  "host controller-0 uses it",
		"10.77.0.1/24":     "it is the gateway of host controller-0",
		"10.77.0.100/24":   "host controller-0 has the DHCP range 10.77.0.100-10.77.0.199",
		"10.77.0.199/24":   "choose an unused address",
		"10.77.0.200/24":   "",
		"fd00:77::ffff/64": "",
	} {
		err := host.CheckSiteAddressesUnused([]string{address})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
		with := *host
		with.SiteAddresses = []string{address}
		if same := with.Validate(); (same == nil) != (err == nil) {
			t.Errorf("a controller takes %s: %v", address, same)
		}
	}
}
