package controlplane

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
)

// TestGuestDNS checks that neutron announces the host's name servers, and never one that only the host can reach.
func TestGuestDNS(t *testing.T) {
	for servers, want := range map[string]string{
		"":                            "0.0.0.0",
		"127.0.0.1 fe80::1":           "0.0.0.0",
		"fd00::53":                    "fd00::53,0.0.0.0",
		"10.0.0.1 127.0.0.1 fd00::53": "10.0.0.1,fd00::53",
	} {
		c := openstacktest.Controller().Config
		c.DNS = strings.Fields(servers)
		p, err := (&deployment.Part{Machine: &openstacktest.Machine{}}).NewPlan(c)
		if text := deployment.SettingsFile("", (layout{&p}).ovn()).Text; err != nil ||
			!strings.Contains(text, "dns_servers = "+want+"\n") {
			t.Errorf("%q: got %q, %v; want %s", servers, text, err, want)
		}
	}
}

// TestNovaFailsWithItsCell checks the setting without which an evacuation or a backup would find no VMs, and succeed.
func TestNovaFailsWithItsCell(t *testing.T) {
	p, err := (&deployment.Part{Machine: &openstacktest.Machine{}}).NewPlan(openstacktest.Controller().Config)
	if err != nil {
		t.Fatal(err)
	}
	const want = "[api]\nauth_strategy = keystone\nlist_records_by_skipping_down_cells = false\n"
	if !slices.ContainsFunc((layout{&p}).projectFiles(), func(f component.File) bool {
		return strings.HasSuffix(f.Path, "nova.conf") && strings.Contains(f.Text, want)
	}) {
		t.Error("nova omits a cell that is down")
	}
}
