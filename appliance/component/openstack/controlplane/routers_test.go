package controlplane

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/provider"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// neutron is as much of it as one router needs.
type neutron struct {
	router, gateway string   // what it was made of, and where it leads
	subnets         []string // subnets that it serves
	changes         int
}

func (n *neutron) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Subnet string `json:"subnet_id"`
		Router struct {
			Name    string
			Gateway struct {
				Network string `json:"network_id"`
			} `json:"external_gateway_info"`
		}
	}
	w.Header().Set("Content-Type", "application/json")
	if r.Method != http.MethodGet {
		n.changes++
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
	}
	router := func() string {
		return fmt.Sprintf(`{"id": "r", "name": %q, "external_gateway_info": {"network_id": %q}}`, n.router, n.gateway)
	}
	switch r.Method + " " + strings.TrimPrefix(r.URL.Path, "/v2.0/") {
	case "GET routers":
		if n.router == "" || n.router != r.URL.Query().Get("name") || r.URL.Query().Get("description") != routerMark {
			fmt.Fprint(w, `{"routers": []}`)
			return
		}
		fmt.Fprintf(w, `{"routers": [%s]}`, router())
	case "POST routers":
		n.router = body.Router.Name
		n.gateway = body.Router.Gateway.Network
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"router": %s}`, router())
	case "PUT routers/r":
		n.gateway = body.Router.Gateway.Network
		fmt.Fprintf(w, `{"router": %s}`, router())
	case "GET ports":
		var ports []string
		for _, s := range n.subnets {
			ports = append(ports, fmt.Sprintf(`{"id": "p", "fixed_ips": [{"subnet_id": %q}]}`, s))
		}
		fmt.Fprintf(w, `{"ports": [%s]}`, strings.Join(ports, ","))
	case "PUT routers/r/add_router_interface":
		n.subnets = append(n.subnets, body.Subnet)
		fmt.Fprint(w, `{}`)
	case "PUT routers/r/remove_router_interface":
		n.subnets = slices.DeleteFunc(n.subnets, func(s string) bool { return s == body.Subnet })
		fmt.Fprint(w, `{}`)
	default:
		http.NotFound(w, r)
	}
}

// TestElsewhere finds networks that the document has moved since they were made.
func TestElsewhere(t *testing.T) {
	made := []provider.NetworkProviderExt{{NetworkType: "geneve", SegmentationID: "77"},
		{NetworkType: "flat", PhysicalNetwork: "plant"},
		{NetworkType: "vlan", PhysicalNetwork: "plant", SegmentationID: "5"}}
	for n, desired := range []spec.CloudNetwork{{}, {Physical: "plant"}, {Physical: "plant", VLAN: 5},
		{Physical: "yard"}} {
		for i, have := range made {
			if err := checkSegment("hall", desired, have); (err == nil) != (i == n) {
				t.Errorf("declared %+v, made %+v: %v", desired, have, err)
			}
		}
	}
}

// TestRouters makes a router, changes where it leads and whom it serves, and leaves what people attached to it.
func TestRouters(t *testing.T) {
	n := &neutron{}
	client := openstacktest.ServeCloud(t, n.ServeHTTP)
	places := map[string]networkIDs{"out": {"net-out", "sub-out"}, "lab": {"net-lab", "sub-lab"},
		"yard": {"net-yard", "sub-yard"}}
	for _, step := range []struct {
		router string // the document's, JSON
		want   string
	}{
		{`{"external": "out", "networks": ["lab"]}`, "net-out [sub-lab]"},
		{`{"external": "out", "networks": ["yard"]}`, "net-out [theirs sub-yard]"},
		{`{"networks": ["lab", "yard"]}`, " [theirs sub-yard sub-lab]"},
	} {
		desired := spec.OpenStack{}
		if err := json.Unmarshal([]byte(`{"routers": {"uplink": `+step.router+`}}`), &desired); err != nil {
			t.Fatal(err)
		}
		see := func(act bool) error {
			c := &configurator{Session: client, plan: deployment.Plan{Spec: desired, Address: "10.0.0.2"}, act: act}
			return c.routers(t.Context(), places)
		}
		if err := see(false); err == nil {
			t.Errorf("%s holds before it is made", step.router)
		}
		if err := see(true); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(n.gateway, " ", n.subnets); got != step.want {
			t.Errorf("%s: got %s, want %s", step.router, got, step.want)
		}
		done := n.changes
		if err := see(false); err != nil || n.changes != done {
			t.Errorf("%s at the second look: %v", step.router, err)
		}
		if !slices.Contains(n.subnets, "theirs") {
			n.subnets = append([]string{"theirs"}, n.subnets...)
		}
	}
}
