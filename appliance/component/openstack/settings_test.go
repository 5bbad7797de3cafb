package openstack

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// TestGuestDNS checks that neutron announces the host's name servers, and never one that only the host can reach.
func TestGuestDNS(t *testing.T) {
	for servers, want := range map[string]string{
		"":                            "0.0.0.0",
		"127.0.0.1 fe80::1":           "0.0.0.0",
		"fd00::53":                    "fd00::53,0.0.0.0",
		"10.0.0.1 127.0.0.1 fd00::53": "10.0.0.1,fd00::53",
	} {
		c := controller().Config
		c.DNS = strings.Fields(servers)
		p, err := (&Host{Machine: &machine{}}).newPlan(c)
		if text := settings("", (controlPlane{&p}).ovn()).Text; err != nil ||
			!strings.Contains(text, "dns_servers = "+want+"\n") {
			t.Errorf("%q: got %q, %v; want %s", servers, text, err, want)
		}
	}
}

func TestDNSRestartsNeutron(t *testing.T) {
	by, after := controller(), controller().Config
	after.DNS = []string{"10.0.0.1"}
	got := Restarts(by.Host, by.Placement, by.Config, after, func(*spec.Config, int64) int64 { return 0 })
	if !strings.Contains(fmt.Sprint(got), "requests to neutron") {
		t.Errorf("the predicted restarts are %v", got)
	}
}

// TestNovaFailsWithItsCell checks the setting without which an evacuation or a backup would find no VMs, and succeed.
func TestNovaFailsWithItsCell(t *testing.T) {
	p, err := (&Host{Machine: &machine{}}).newPlan(controller().Config)
	if err != nil {
		t.Fatal(err)
	}
	const want = "[api]\nauth_strategy = keystone\nlist_records_by_skipping_down_cells = false\n"
	if !slices.ContainsFunc((controlPlane{&p}).projectFiles(), func(f component.File) bool {
		return strings.HasSuffix(f.Path, "nova.conf") && strings.Contains(f.Text, want)
	}) {
		t.Error("nova omits a cell that is down")
	}
}
