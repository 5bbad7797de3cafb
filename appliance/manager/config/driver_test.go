package config

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/linux/ethtool"
	"roost/appliance/linux/inventory"
)

// TestDrivers changes the offloads of a veth, and removes the settings after a restart of the daemon.
func TestDrivers(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	w.ip("link set eth0 up")
	w.await("link show eth0", "LOWER_UP")
	state := memory{}
	nics := []api.NIC{{Name: "eth0", MAC: "52:54:00:00:00:01"}}
	kernel := ethtool.Kernel{}
	apply := func(settings, want string) (alarms []api.Condition) {
		t.Helper()
		m := &machine{t: t, state: state}
		m.start()
		m.Drivers = kernel
		m.Hardware = func() (*api.Inventory, error) {
			links, err := inventory.Links(nics)
			return &api.Inventory{NICs: nics, Links: links}, err
		}
		c := section(t, "", "ethernets: {eth0: {"+settings+"}}")
		c.Revision = m.revision + 1
		m.order(t, c)
		var got []bool
		for _, f := range []ethtool.Feature{ethtool.TransmitChecksum, ethtool.TSO, ethtool.TSO6, ethtool.GRO} {
			on, err := kernel.Get("eth0", f)
			w.check(err)
			got = append(got, on)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: checksums, TSO, TSO6 and GRO are %v; want %s", settings, got, want)
		}
		m.Review(t.Context())
		return m.alarms
	}
	const original = "[true true true false]"
	apply("", original)
	alarms := apply("tcp-segmentation-offload: false, generic-receive-offload: true, wakeonlan: false",
		"[true false true true]")
	if len(alarms) > 0 {
		t.Errorf("got %+v", alarms)
	}
	apply("transmit-checksum-offload: false", "[false false false false]") // segmentation depends on it
	got := fmt.Sprint(apply("wakeonlan: true, large-receive-offload: true", original))
	if !strings.Contains(got, "wakeonlan is not true") || !strings.Contains(got, "large-receive-offload is not true") {
		t.Errorf("features that a veth does not have: %s", got)
	}
}
