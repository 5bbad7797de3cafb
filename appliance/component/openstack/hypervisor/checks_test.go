package hypervisor

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// TestUplinks pulls the cable of a physical network.
func TestUplinksCut(t *testing.T) {
	h := &Agent{Part: deployment.Part{Root: t.TempDir(), Node: "controller-0"}}
	for name, files := range map[string]map[string]string{
		"phy-outside": {"address": "52:54:00:00:00:0b\n", "carrier": "1\n"}, // the switch that Roost makes of it
		"eth1":        {"address": "52:54:00:00:00:0b\n", "carrier": "0\n"},
		"eth2":        {"address": "52:54:00:00:00:0c\n", "carrier": "1\n"},
	} {
		dir := filepath.Join(h.Root, "sys/class/net", name)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for file, text := range files {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	config := &spec.Config{
		Shared: spec.Shared{
			Components: spec.Components{OpenStack: &spec.OpenStack{Physical: map[string]string{
				"outside": "52:54:00:00:00:0B", "inside": "52:54:00:00:00:0c", "lost": "52:54:00:00:00:0d",
				"nowhere": "",
			}}},
		},
	}
	f := openstacktest.NewFaults()
	if err := h.findUplinks(t.Context(), config, f); err != nil {
		t.Fatal(err)
	}
	const cut = "major provider-network-cut openstack/network/"
	want := cut + "lost: controller-0 has no interface 52:54:00:00:00:0d, the uplink of physical network lost\n" +
		cut + "outside: interface eth1 of controller-0, the uplink of physical network outside, has no carrier\n"
	if got := componenttest.Lines(t, f.Conditions()); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// TestDown tells of a host that runs no virtual machines: from its units, and from what OpenStack says.
func TestDown(t *testing.T) {
	answers := map[string]string{
		"/v3/auth/tokens": `{"token": {}}`,
		"/v2.0/agents": `{"agents": [{"binary": "ovn-controller", "alive": true},
			{"binary": "neutron-ovn-metadata-agent", "alive": true}]}`,
		"/v2.1/os-hypervisors/detail": `{"hypervisors": [{"state": "down", "service": {"host": "controller-0"}}]}`,
		"/v2.1/servers/detail":        `{"servers": []}`,
	}
	s := componenttest.NewSigner(t)
	address := serveAPIs(t, s, answers)
	m := &openstacktest.Machine{Running: map[string]time.Time{}}
	for _, unit := range append(vmUnits(), UnitSwitchDatabase, UnitSwitch, UnitChassis, unitMetadata) {
		m.Running[unit] = time.Now()
	}
	locked := false
	h := &Agent{RunsWorkloads: true, Placed: openstacktest.Placed, Locked: func() bool {
		return locked
	}, Part: deployment.Part{
		Machine: m, Node: "controller-0", Now: time.Now, Controllers: []string{"https://10.0.0.2:7443"},
		Keys: openstacktest.Keys{"ca.crt": []byte(s.RootPEM()),
			deployment.SecretsFile: []byte(`{"queue": "YQ==", "metadata": "YQ==", "user.nova": "YQ=="}`)},
		Dial: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", address) },
	}}
	config := &spec.Config{Shared: spec.Shared{Components: spec.Components{OpenStack: &spec.OpenStack{}}}}
	run := func() (text string) {
		for _, check := range h.Checks() {
			f := openstacktest.NewFaults()
			if err := check.Find(t.Context(), config, f); err != nil {
				text += check.Source + ": " + err.Error() + "\n"
			}
			text += componenttest.Lines(t, f.Conditions())
		}
		return text
	}
	const hangs = "major hypervisor-down host/1: controller-0: this host has not registered as a hypervisor with nova yet\n"
	if got := run(); got != hangs {
		t.Errorf("nova-compute hangs: %s", got)
	}
	delete(m.Running, UnitChassis)
	answers["/v2.1/os-hypervisors/detail"] = strings.ReplaceAll(answers["/v2.1/os-hypervisors/detail"], "down", "up")
	if got := run(); got != "major network-agent-down host/1: controller-0: "+UnitChassis+" is inactive\n" {
		t.Errorf("OVN has ended: %s", got)
	}
	locked = true
	if run() != "" {
		t.Errorf("a locked host has %s", run())
	}
}
