package console

import (
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestPower(t *testing.T) {
	h := broken()
	const host = " /v1/hosts/worker-0"
	h.answers["GET"+host+"/bmc"] = &api.BMC{Address: "https://bmc.example:443", State: api.BMCOK, Power: api.PowerOn}
	h.answers["POST"+host+"/power"] = &api.PowerResult{Blockers: []api.Blocker{{Reason: "it has the last copy"}}}
	for path, texts := range map[string][]string{
		"/hosts/worker-0":                 {"bmc.example", "/hosts/worker-0/power/reset"},
		"/hosts/worker-0/power/off":       {"the last copy", "/hosts/worker-0/power/off/force"},
		"/hosts/worker-0/power/off/force": {"the last copy", "type worker-0"},
	} {
		page := ask(h, path).Body.String()
		for _, text := range texts {
			if !strings.Contains(page, text) {
				t.Errorf("%s does not have %q", path, text)
			}
		}
	}
}
