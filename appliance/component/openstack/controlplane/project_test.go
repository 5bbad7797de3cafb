package controlplane

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/tokens"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// TestNamesakesOfAnotherProject has a network, a router and an image that are exactly as declared. They count only if
// they belong to roostd's project.
func TestNamesakesOfAnotherProject(t *testing.T) {
	sum := strings.Repeat("a", 64)
	var desired spec.OpenStack
	if err := json.Unmarshal(fmt.Appendf(nil, `{"networks": {"x": {"dhcp": "external"}}, "routers": {"x": {}},
		"images": {"x": {"sha256": %q}}}`, sum), &desired); err != nil {
		t.Fatal(err)
	}
	for owner, want := range map[string]bool{"own": true, "another": false} {
		objects := map[string]string{
			"networks": fmt.Sprintf(`{"id": "n", "name": "x", "shared": true, "project_id": %q}`, owner),
			"routers":  fmt.Sprintf(`{"id": "r", "name": "x", "project_id": %q}`, owner),
			"images":   fmt.Sprintf(`{"id": "i", "status": "active", "roost_sha256": %q, "owner": %q}`, sum, owner),
		}
		client := openstacktest.ServeCloud(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			kind := path.Base(r.URL.Path)
			fmt.Fprintf(w, `{%q: [%s]}`, kind, objects[kind])
		})
		var token tokens.CreateResult
		token.Body = map[string]any{"token": map[string]any{"project": map[string]any{"id": "own"}}}
		if err := client.Provider.SetTokenAndAuthResult(token); err != nil {
			t.Fatal(err)
		}
		c := &configurator{Session: client, plan: deployment.Plan{Spec: desired, Address: "10.0.0.2"}}
		_, networkErr := c.networks(t.Context())
		routerErr := c.routers(t.Context(), nil)
		imageErr := c.images(t.Context(), nil)
		for kind, err := range map[string]error{"network": networkErr, "router": routerErr, "image": imageErr} {
			if (err == nil) != want || err != nil && !strings.Contains(err.Error(), kind+" x is missing") {
				t.Errorf("a %s of the project %s: %v", kind, owner, err)
			}
		}
	}
}
