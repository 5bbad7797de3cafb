package pxe

import (
	"net"
	"testing"
	"time"

	"roost/pxe/dhcp"
)

// TestRepeatedBoots has one machine boot again and again, and another one once, with many questions.
func TestRepeatedBoots(t *testing.T) {
	r := newClientTable()
	start := time.Date(2026, 12, 20, 3, 0, 0, 0, time.UTC)
	often := Client{MAC: net.HardwareAddr{0x52, 0x54, 0, 0, 0, 1}}
	once := Client{MAC: net.HardwareAddr{0x52, 0x54, 0, 0, 0, 2}}
	for n := range 6 {
		if got := r.repeated(); (len(got) != 0) != (n >= Repeats) {
			t.Fatalf("after %d boots, %v repeat them", n, got)
		}
		r.observe(start.Add(time.Duration(n)*5*time.Minute), dhcp.Discovered, often)
		r.observe(start.Add(time.Duration(n)*time.Second), dhcp.Discovered, once)
	}
	got := r.repeated()
	if began := got[often.MAC.String()]; len(got) != 1 || !began.Equal(start.Add(5*time.Minute)) {
		t.Errorf("%v repeat their boots; want one, the fifth last of which began at 03:05", got)
	}
}

// TestFromDisk checks that the last attempt of an installed machine is remembered, and none of a new machine.
func TestFromDisk(t *testing.T) {
	r := newClientTable()
	start := time.Date(2026, 12, 20, 3, 0, 0, 0, time.UTC)
	installed := Client{MAC: net.HardwareAddr{0x52, 0x54, 0, 0, 0, 1}}
	r.observe(start, dhcp.FromDisk, installed)
	r.observe(start.Add(time.Minute), dhcp.FromDisk, installed)
	r.observe(start, dhcp.Discovered, Client{MAC: net.HardwareAddr{0x52, 0x54, 0, 0, 0, 2}})
	if got := r.fromDisk(); len(got) != 1 || !got[installed.MAC.String()].Equal(start.Add(time.Minute)) {
		t.Errorf("refused machines: %v", got)
	}
}

// TestStartedRecently checks that a machine counts as started only after its initrd has got a lease, and not for ever.
func TestStartedRecently(t *testing.T) {
	r := newClientTable()
	start := time.Date(2026, 12, 20, 3, 0, 0, 0, time.UTC)
	mac := net.HardwareAddr{0x52, 0x54, 0, 0, 0, 1}
	r.observe(start, dhcp.Acked, Client{MAC: mac, Method: dhcp.UEFI})
	r.observe(start, dhcp.Discovered, Client{MAC: mac, Method: dhcp.Initrd})
	if r.startedRecently(start, mac) {
		t.Error("it has started before its initrd got a lease")
	}
	r.observe(start, dhcp.Acked, Client{MAC: mac, Method: dhcp.Initrd})
	if !r.startedRecently(start.Add(time.Minute), mac) {
		t.Error("it has not started after a minute")
	}
	if r.startedRecently(start.Add(time.Hour), mac) {
		t.Error("it is still recent after an hour")
	}
}
