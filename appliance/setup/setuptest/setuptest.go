// Package setuptest provides a waiting machine without hardware.
package setuptest

import (
	"context"
	"crypto/ecdsa"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/setup"
	"roost/images"
)

// Machine returns a machine with a blank disk, a larger one with data, and a lease on the second of two NICs.
func Machine() *setup.Machine {
	m := &setup.Machine{
		Release:  api.Release{Name: "edge", Version: "1.0", Digest: images.DigestOf(nil)},
		Needs:    images.Needs{Disk: 19 << 30},
		Contents: map[string][]string{"/dev/sdb": {"NTFS"}},
		DNS:      []string{"10.77.0.53"},
		Uplinks: []setup.Uplink{
			{Name: "eno2", MAC: "52:54:00:00:00:22", Addresses: []string{"10.77.0.157/24"}, Gateway: "10.77.0.1"},
		},
	}
	m.Enrollment.Inventory = api.Inventory{
		System: api.SystemInfo{Serial: "CZ1"}, Memory: 8 << 30,
		Disks: []api.Disk{{Path: "/dev/sda", Size: 32 << 30}, {Path: "/dev/sdb", Size: 64 << 30}},
		NICs:  []api.NIC{{Name: "eno1", MAC: "52:54:00:00:00:11"}, {Name: "eno2", MAC: "52:54:00:00:00:22"}},
	}
	return m
}

// Server returns the server of a new [Machine], and its machine key.
func Server(t testing.TB, settings *setup.Settings, pins ...images.Digest) (*setup.Server, *ecdsa.PrivateKey) {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	s, err := setup.NewServer(setup.ServerConfig{
		Settings: settings, Key: key, Pins: pins,
		Describe: func(context.Context) (*setup.Machine, error) { return Machine(), nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return s, key
}
