package spec

import (
	"strings"
	"testing"
)

const goodKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB ann@laptop"

// TestProblems finds values that cannot work in configurations that must still load.
func TestProblems(t *testing.T) {
	nic := func(gateway string, addresses ...string) Config {
		return Config{Interfaces: []Interface{{MAC: "52:54:00:00:00:01", Addresses: addresses, Gateway: gateway}}}
	}
	small := nic("", "fd00::2/64")
	small.Interfaces[0].MTU = 1000
	for _, test := range []struct {
		config Config
		want   string
	}{
		{nic("10.77.0.1", "10.77.0.40/24"), ""},
		{nic("10.79.0.1", "10.77.0.40/32"), ""},
		{nic("10.77.0.0", "10.77.0.1/31"), ""},
		{nic("fe80::1", "2001:db8::2/64"), ""},
		{nic("2001:db8::", "2001:db8::2/64"), ""},
		{nic("10.79.0.1", "10.77.0.40/24"), "in no subnet"},
		{nic("10.77.0.1", "fd00::2/64"), "in no subnet"},
		{nic("2001:db9::1", "2001:db8::2/64"), "in no subnet"},
		{nic("10.77.0.40", "10.77.0.40/24"), "own address"},
		{nic("10.77.0.255", "10.77.0.40/24"), "broadcast"},
		{nic("0.0.0.0", "10.77.0.40/24"), "unicast"},
		{nic("", "10.77.0.0/24"), "network or broadcast"},
		{nic("", "127.0.0.2/8"), "unicast"},
		{nic("", "10.77.0.40/0"), "prefix length"},
		{small, "at least 1280"},
		{Config{Shared: Shared{DNS: []string{"10.0.0.53", "127.0.0.1", "2001:db8::53"}}}, ""},
		{Config{Shared: Shared{DNS: []string{"0.0.0.0"}}}, "unicast"},
		{Config{Shared: Shared{DNS: []string{"255.255.255.255"}}}, "unicast"},
		{Config{Shared: Shared{DNS: []string{"127.0.0.53"}}}, "stub resolver"},
		{Config{Shared: Shared{NTP: []string{"0.Pool.ntp.org.", "time_1", "10.0.0.1", "2001:db8::1"}}}, ""},
		{Config{Shared: Shared{NTP: []string{"10.77.0.1,10.77.0.3"}}}, "one name or address"},
		{Config{Shared: Shared{NTP: []string{"ntp://10.77.0.1"}}}, "one name or address"},
		{Config{Shared: Shared{NTP: []string{"10.77.0.1:123"}}}, "one name or address"},
		{Config{Shared: Shared{NTP: []string{"10.77.0.300"}}}, "one name or address"},
		{Config{Shared: Shared{NTP: []string{"224.0.1.1"}}}, "unicast"},
		{Config{Shared: Shared{Hosts: []string{"0.0.0.0 ads.example ads"}}}, ""},
		{Config{Shared: Shared{Hosts: []string{"10.0.0.9 a,b"}}}, "not a host name"},
		{Config{Shared: Shared{AuthorizedKeys: []string{goodKey}}}, ""},
		{Config{Shared: Shared{AuthorizedKeys: []string{goodKey[:36]}}}, "truncated"},
		{Config{Shared: Shared{AuthorizedKeys: []string{strings.Replace(goodKey, "ed25519", "rsa", 1)}}}, "damaged"},
		{Config{Shared: Shared{AuthorizedKeys: []string{"ssh-rsa " + goodKey}}}, "damaged"},
	} {
		got := strings.Join(test.config.Problems(), "\n")
		if err := test.config.Validate(); err != nil {
			t.Errorf("%+v does not load: %v", test.config, err)
		}
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %q, want %q", test.config, got, test.want)
		}
	}
}

// FuzzProblems holds that any stored text can be examined, and that a problem is one line.
func FuzzProblems(f *testing.F) {
	f.Add("10.0.0.2/24", "10.0.0.1", "pool.example", goodKey)
	f.Fuzz(func(t *testing.T, address, gateway, server, key string) {
		c := &Config{
			Interfaces: []Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{address}, Gateway: gateway}},
			Shared: Shared{
				NTP:            []string{server},
				Hosts:          []string{gateway + " " + server},
				AuthorizedKeys: []string{key},
			},
		}
		if problems := c.Problems(); c.Validate() == nil && strings.Contains(strings.Join(problems, ""), "\n") {
			t.Errorf("got %q", problems)
		}
	})
}
