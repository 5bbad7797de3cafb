package controlplane

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// TestQuotas sets what differs, and is content when it is so.
func TestQuotas(t *testing.T) {
	have := map[string]int{"cores": 20, "key_pairs": 100, "ram": 51200}
	puts := 0
	client := openstacktest.ServeCloud(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "10.0.0.2:8774" || r.URL.Path != "/v2.1/os-quota-sets/p" {
			http.Error(w, r.Host+r.URL.Path, http.StatusNotFound)
			return
		}
		if r.Method == http.MethodPut {
			puts++
			body, err := io.ReadAll(r.Body)
			if err == nil {
				err = json.Unmarshal(body, &struct {
					Set map[string]int `json:"quota_set"`
				}{have})
			}
			if want := `{"quota_set":{"cores":4,"key_pairs":-1}}`; err != nil || string(body) != want {
				t.Errorf("put %s, want %s, %v", body, want, err)
			}
		}
		fmt.Fprintf(w, `{"quota_set": {"id": "p", "cores": %d, "key_pairs": %d, "ram": %d}}`, have["cores"],
			have["key_pairs"], have["ram"])
	})
	look := func(act bool) error {
		c := &configurator{Session: client, plan: deployment.Plan{Spec: spec.OpenStack{}, Address: "10.0.0.2"},
			act: act}
		return c.quota(t.Context(), quotas()[0], "p", map[string]int{"cores": 4, "key_pairs": -1, "ram": 51200})
	}
	if err := look(false); err == nil || !strings.Contains(err.Error(), "cores, key_pairs") {
		t.Errorf("got %v", err)
	}
	if err := look(true); err != nil {
		t.Fatal(err)
	}
	if err := look(false); err != nil || puts != 1 {
		t.Errorf("after %d changes: %v", puts, err)
	}
}

// TestLiftQuotas checks that only a new cloud loses its quotas, and not the declared ones.
func TestLiftQuotas(t *testing.T) {
	for flavors, want := range map[string]string{
		"[]": `{"quota_set":{"cores":8,"instances":-1,"key_pairs":-1,"ram":-1}}`, "[{}]": "",
	} {
		var got []byte
		client := openstacktest.ServeCloud(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut && r.URL.Path == "/v2.1/os-quota-sets/p" {
				got, _ = io.ReadAll(r.Body)
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, cmp.Or(map[string]string{
				"/v2.1/flavors": `{"flavors": ` + flavors + `}`, "/v3/projects": `{"projects": [{"id": "p"}]}`,
				"/v3/users": `{"users": [{"id": "u"}]}`,
				"/v3/role_assignments": `{"role_assignments": [{"role": {"name": "admin"}},
					{"role": {"name": "member"}}, {"role": {"name": "reader"}}]}`,
			}[r.URL.Path], "{}"))
		})
		declared := spec.OpenStack{Projects: map[string]map[string]int{"admin": {"cores": 8}}}
		c := &configurator{Session: client, plan: deployment.Plan{Spec: declared, Address: "10.0.0.2"}, act: true}
		if err := c.liftQuotas(t.Context()); err != nil || string(got) != want {
			t.Errorf("with the flavors %s: got %s, %v", flavors, got, err)
		}
	}
}
