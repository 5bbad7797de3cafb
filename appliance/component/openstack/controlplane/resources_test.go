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

// TestExternal lets routers lead to a network that is there.
func TestExternal(t *testing.T) {
	external := false
	client := openstacktest.ServeCloud(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.Method + " " + strings.TrimPrefix(r.URL.Path, "/v2.0/") {
		case "PUT networks/n":
			var body struct {
				Network struct {
					External bool `json:"router:external"`
				}
			}
			if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
				t.Error(err)
			}
			external = body.Network.External
			fmt.Fprint(w, `{"network": {"id": "n"}}`)
		case "GET networks":
			fmt.Fprintf(w,
				`{"networks": [{"id": "n", "name": "out", "shared": true, "provider:network_type": "flat", "provider:physical_network": "plant", "router:external": %v}]}`, external)
		case "GET subnets":
			fmt.Fprint(w, `{"subnets": [{"id": "s", "cidr": "10.9.0.0/24", "gateway_ip": "10.9.0.1"}]}`)
		default:
			http.NotFound(w, r)
		}
	})
	see := func(wanted, act bool) error {
		desired := spec.OpenStack{Networks: map[string]spec.CloudNetwork{"out": {Subnet: "10.9.0.0/24",
			Physical: "plant", External: wanted}}}
		_, err := (&configurator{Session: client, plan: deployment.Plan{Spec: desired, Address: "10.0.0.2"},
			act: act}).networks(
			t.Context())
		return err
	}
	if err := see(false, false); err != nil {
		t.Error(err)
	}
	if err := see(true, false); err == nil {
		t.Error("a network is external before it is made so")
	}
	if err := see(true, true); err != nil || !external {
		t.Errorf("external: %v, %v", external, err)
	}
	if err := see(true, false); err != nil {
		t.Error(err)
	}
}
