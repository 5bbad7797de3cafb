package client4

import (
	"net"
	"net/url"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

func TestParseBase(t *testing.T) {
	for in, want := range map[string]string{
		"http://10.77.0.1:8069/": "http://10.77.0.1:8069", "http://10.77.0.1:8069\x00": "http://10.77.0.1:8069",
		"https://10.77.0.1": "", "http://": "", "file:///etc": "", "http://a@b": "", "http://a/?b": "", "": "",
	} {
		got, err := parseBase(in)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("parseBase(%q) = %q, %v", in, got, err)
		}
	}
}

func TestBootServerNeedsOurClass(t *testing.T) {
	file := dhcpv4.WithOption(dhcpv4.OptBootFileName("http://10.77.0.1:8069"))
	ours, err := dhcpv4.New(file, dhcpv4.WithOption(dhcpv4.OptClassIdentifier("Roost")))
	if err != nil {
		t.Fatal(err)
	}
	other, err := dhcpv4.New(file, dhcpv4.WithOption(dhcpv4.OptClassIdentifier("PXEClient")))
	if err != nil {
		t.Fatal(err)
	}
	if got := bootServer(ours); got != "http://10.77.0.1:8069" {
		t.Errorf("our boot server gave %q", got)
	}
	if got := bootServer(other); got != "" {
		t.Errorf("another server's answer gave %q", got)
	}
}

// FuzzAnswer takes DHCP answers from anyone on the wire: no answer may stop the initrd, and a boot server is an http
// URL of a host.
func FuzzAnswer(f *testing.F) {
	for _, options := range [][]dhcpv4.Modifier{
		nil,
		{
			dhcpv4.WithOption(dhcpv4.OptBootFileName("http://10.77.0.1:8069")),
			dhcpv4.WithOption(dhcpv4.OptClassIdentifier("Roost")),
		},
		{
			dhcpv4.WithYourIP(net.IPv4(10, 77, 0, 9)), dhcpv4.WithNetmask(net.CIDRMask(24, 32)),
			dhcpv4.WithRouter(net.IPv4(10, 77, 0, 1)),
		},
	} {
		p, err := dhcpv4.New(append(options, dhcpv4.WithReply(&dhcpv4.DHCPv4{}))...)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(p.ToBytes())
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		p, err := dhcpv4.FromBytes(packet)
		if err != nil {
			return
		}
		base := bootServer(p)
		if u, err := url.Parse(base); base != "" && (err != nil || u.Scheme != "http" || u.Host == "") {
			t.Errorf("boot server %q", base)
		}
		if p.YourIPAddr == nil || p.YourIPAddr.IsUnspecified() {
			return
		}
		if l := newLease(p, base); len(l.Address.Mask) != 4 {
			t.Errorf("lease of %v with mask %v", l.Address.IP, l.Address.Mask)
		}
		_, _ = dhcpv4.NewRequestFromOffer(p)
	})
}
