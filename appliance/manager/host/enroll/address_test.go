package enroll

import (
	"reflect"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// A new controller does not keep an address that is configured elsewhere.
func TestApprovalChecksAddresses(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	with := func(address string) *spec.Config {
		return &spec.Config{Interfaces: []spec.Interface{{Addresses: []string{address}}}}
	}
	_, err = s.Update(t.Context(), func(tx *store.Tx) error {
		store.Configs().PutAs(tx, "w", with("10.0.0.12/24"))
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Config: &spec.SiteConfig{Addresses: []string{"10.0.0.13/24"}}})
		for address, want := range map[string]string{
			"10.0.0.12/24": "host worker-0 has", "10.0.0.13/24": "the site has", "10.0.0.14/24": "",
		} {
			err := checkAddresses(tx, with(address), []*api.Host{{ID: "w", Name: "worker-0"}})
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", address, err, want)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestApprovalBridgesLAN(t *testing.T) {
	machine := &api.Inventory{NICs: []api.NIC{{MAC: "a", Addresses: []string{"10.1.0.9/24"}}, {MAC: "b"}, {MAC: "c"}}}
	for personality, want := range map[api.Personality][]spec.Interface{
		"worker":  {{MAC: "c", DHCP: true, Bridge: spec.LANBridge}, {MAC: "a", DHCP: true}},
		"storage": nil,
	} {
		c := &spec.Config{}
		h := &api.Host{Personality: personality}
		c.OpenStack = spec.NewOpenStack()
		h.BootMAC = "c"
		bridgeLAN(c, h, machine)
		if !reflect.DeepEqual(c.Interfaces, want) {
			t.Errorf("%s: got %+v", personality, c.Interfaces)
		}
	}
}
