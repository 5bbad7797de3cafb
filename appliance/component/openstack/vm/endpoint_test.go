package vm

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestEndpoints(t *testing.T) {
	s := newSite(t, true)
	const resources = `{
		"servers": [{"id": "v", "name": "web", "OS-EXT-STS:vm_state": %q, "OS-EXT-STS:power_state": %d}],
		"networks": [{"id": "lan", "provider:network_type": "flat"}, {"id": "plant", "provider:network_type": "vlan"},
			{"id": "private", "provider:network_type": "geneve"}],
		"floatingips": [{"port_id": "routed", "floating_ip_address": "192.0.2.100"}],
		"ports": [{"device_id": "v", "mac_address": "fa:16:3e:00:00:01", %s}]}`
	const (
		fixed = `, "fixed_ips": [{"ip_address": "10.20.0.5"}]`
		tags  = `, "tags": ["roost:address=10.77.0.9", "roost:address=127.0.0.1"]`
	)
	for _, test := range []struct {
		name, state string
		power       int
		port, want  string
	}{
		{"web", "active", 1, `"network_id": "lan"` + tags, "&{v web [] [{fa:16:3e:00:00:01 [] [10.77.0.9]}]}"},
		{"web", "active", 1, `"network_id": "plant"` + fixed + tags, "[] [{fa:16:3e:00:00:01 [10.20.0.5] []}]"},
		{"web", "active", 1, `"network_id": "private", "id": "routed"` + fixed, "&{v web [192.0.2.100] []}"},
		{"web", "active", 1, `"network_id": "private"` + fixed + tags, "it has no NIC outside private networks"},
		{"web", "stopped", 4, `"network_id": "lan"` + tags, "to VM web: it is stopped (run roost vm start web)"},
		{"web", "active", 4, `"network_id": "lan"` + tags, "it is stopped"},
		{"web", "error", 1, `"network_id": "lan"` + tags, "it is failed"},
		{"wbe", "active", 1, `"network_id": "lan"`, "there is no such VM"},
	} {
		s.mu.Lock()
		s.resources = nil
		err := json.Unmarshal(fmt.Appendf(nil, resources, test.state, test.power, test.port), &s.resources)
		s.mu.Unlock()
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(s.Endpoints(t.Context(), test.name)); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}
