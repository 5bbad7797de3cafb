package enroll

import (
	"reflect"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// A further controller serves new machines as the active one does. It keeps the address that the site gave it, but goes
// on asking a foreign DHCP server.
func TestFurtherControllersServeMachines(t *testing.T) {
	const mac = "52:54:00:00:00:01"
	active := &spec.Config{
		Provisioning: "52:54:00:00:00:00", PXE: "dhcp", Range: "10.0.0.10-10.0.0.20",
		Interfaces: []spec.Interface{
			{MAC: "52:54:00:00:00:00", Addresses: []string{"10.0.0.2/24"}, Gateway: "10.0.0.1"},
		},
	}
	fixed := []spec.Interface{{MAC: mac, Addresses: []string{"10.0.0.12/24"}, Gateway: "10.0.0.1", Kept: true}}
	for name, test := range map[string]struct {
		pxe, address string
		want         []spec.Interface
	}{
		"an address of the site's":  {"dhcp", "10.0.0.12", fixed},
		"one of a network behind":   {"dhcp", "10.9.0.12", nil},
		"one of a foreign server's": {"proxy", "10.0.0.12", nil},
	} {
		t.Run(name, func(t *testing.T) {
			active.PXE = test.pxe
			config := &spec.Config{}
			configureVoter(config, active, &api.Host{
				HostAdmission: api.HostAdmission{BootMAC: mac},
				HostStatus:    api.HostStatus{Addresses: []string{test.address}},
			})
			if config.Provisioning != mac || config.PXE != test.pxe ||
				!reflect.DeepEqual(config.Interfaces, test.want) {
				t.Errorf("got %+v", config)
			}
			if err := config.ValidateProvisioning(); err != nil {
				t.Error(err)
			}
		})
	}
}

// A witness keeps its address, too, and serves no machines.
func TestWitnessKeepsItsAddress(t *testing.T) {
	active := &spec.Config{
		Provisioning: "52:54:00:00:00:00", PXE: "dhcp", Range: "10.0.0.10-10.0.0.20",
		Interfaces: []spec.Interface{{MAC: "52:54:00:00:00:00", Addresses: []string{"10.0.0.2/24"}}},
	}
	for personality, config := range map[api.Personality]*spec.Config{"witness": {}, "worker": {Vote: true}} {
		h := &api.Host{
			Personality:   personality,
			HostAdmission: api.HostAdmission{BootMAC: "52:54:00:00:00:01"},
			HostStatus:    api.HostStatus{Addresses: []string{"10.0.0.12"}},
		}
		configureVoter(config, active, h)
		if !config.Has("10.0.0.12") || config.Provisioning != "" {
			t.Errorf("%s: got %+v", personality, config)
		}
	}
}
