package client

import (
	"net"
	"testing"
)

func TestCheckSource(t *testing.T) {
	for ends, want := range map[[2]string]bool{
		{"fe80::5", "fd00::2"}: false,
		{"fd00::5", "fd00::2"}: true,
		{"fe80::5", "fe80::2"}: true,
	} {
		err := checkSource(&net.TCPAddr{IP: net.ParseIP(ends[0])}, &net.TCPAddr{IP: net.ParseIP(ends[1])})
		if (err == nil) != want {
			t.Errorf("%s: %v", ends, err)
		}
	}
}
