package controlplane

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

func TestMTUs(t *testing.T) {
	const own = `{"mac": "52:54:00:00:00:0a", "addresses": ["10.0.0.2/24"]`
	for config, want := range map[string]string{
		`"openstack": {}`: "1500 1500 ",
		`"interfaces": [` + own + `, "mtu": 1400, "bridge": "br-lan"}],
			"openstack": {"physical": {"lan": "br-lan"}}`: "1400 1400 lan:1400",
		`"interfaces": [` + own + `}, {"mac": "52:54:00:00:00:0b", "mtu": 9000}],
			"openstack": {"physical": {"a": "52:54:00:00:00:0B", "b": ""}}`: "9000 1500 a:9000,b:1500",
		`"subnetAddresses": {"m": "10.0.0.2", "c": "10.1.0.2"}, "openstack": {}, "network": {
			"ethernets": {"a": {"mtu": 9000}}, "subnets": {
				"m": {"roles": ["management"], "link": "a", "vlan": 1, "cidr": "10.0.0.0/24"},
				"c": {"roles": ["cluster"], "link": "a", "vlan": 2, "mtu": 8000,
					"cidr": "10.1.0.0/24"}}}`: "8000 8000 ",
	} {
		var c spec.Config
		if err := json.Unmarshal([]byte("{"+config+"}"), &c); err != nil {
			t.Fatal(err)
		}
		general, ml2 := layout{&deployment.Plan{Spec: *c.OpenStack, MTUs: deployment.MTUsOf(&c)}}.neutron()
		text := deployment.SettingsFile("", general, ml2).Text
		values := strings.Split(want, " ")
		for i, key := range []string{"global_physnet_mtu", "path_mtu", "physical_network_mtus"} {
			if line := key + " = " + values[i] + "\n"; !strings.Contains(text, line) {
				t.Errorf("%s: %q is missing in\n%s", config, line, text)
			}
		}
	}
}

// TestExternalDHCP creates a network without a subnet or port security, and not with the jumbo frames of its link.
func TestExternalDHCP(t *testing.T) {
	var created struct{ Network map[string]any }
	client := openstacktest.ServeCloud(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.Method + " " + r.URL.Path {
		case "GET /v2.0/networks":
			fmt.Fprint(w, `{"networks": []}`)
		case "POST /v2.0/networks":
			if err := json.NewDecoder(r.Body).Decode(&created); err != nil {
				t.Error(err)
			}
			w.WriteHeader(http.StatusCreated)
			fmt.Fprint(w, `{"network": {"id": "n"}}`)
		default:
			t.Errorf("unexpected request %s %s", r.Method, r.URL)
		}
	})
	p := deployment.Plan{Spec: *spec.NewOpenStack(), Address: "10.0.0.2",
		MTUs: deployment.MTUs{Physical: map[string]int{spec.LAN: 9000}}}
	_, err := (&configurator{Session: client, plan: p, act: true}).networks(t.Context())
	if n := created.Network; err != nil || n["port_security_enabled"] != false || n["mtu"] != 1500.0 {
		t.Errorf("got %v, %v", n, err)
	}
}
