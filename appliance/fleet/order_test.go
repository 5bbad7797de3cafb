package fleet

import (
	"encoding/json"
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

// TestNetworkDrift compares orders with the configurations that they have led to.
func TestNetworkDrift(t *testing.T) {
	bridge := func(fields string) string { return `"network": {"bridges": {"br0": {` + fields + `}}}` }
	off := bridge(`"parameters": {"stp": false}`)
	on := bridge(`"parameters": {"stp": true}`)
	for name, test := range map[string]struct{ stored, order, drift string }{
		"the marker":             {"", `"networkDefaults": "netplan"`, ""},
		"the legacy marker":      {"", `"networkDefaults": "legacy"`, ""},
		"no marker":              {"", `"networkDefaults": null`, ""},
		"values of a migration":  {bridge(`"link-local": []`), bridge(""), ""},
		"dropped parameters":     {bridge(""), bridge(`"parameters": {"stp": false, "forward-delay": 0}`), ""},
		"dropped ignore-carrier": {bridge(""), bridge(`"ignore-carrier": false`), ""},
		"STP turned on":          {on, off, "network.bridges.br0.parameters"},
	} {
		have := &spec.SiteConfig{}
		if err := json.Unmarshal([]byte("{"+test.stored+"}"), have); err != nil {
			t.Fatal(err)
		}
		want, err := Patched(have, json.RawMessage("{"+test.order+"}"))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(patch.Fields(patch.Diff(meaningOf(have), meaningOf(want))), " "); got != test.drift {
			t.Errorf("%s: drift %q, want %q", name, got, test.drift)
		}
	}
}

// TestOrderRemovesSections checks that null also removes what a site keeps if a configuration omits it.
func TestOrderRemovesSections(t *testing.T) {
	have := &spec.SiteConfig{
		Fencing: &spec.Fencing{}, Services: map[string]spec.Service{"till": {}},
		Updates: &spec.Updates{Rate: "20Mbit", Window: &spec.Window{From: "22:00", To: "04:00"}},
	}
	have.Network = &spec.Network{}
	want, err := Patched(have, json.RawMessage(
		`{"fencing": null, "network": null, "services": null, "updates": {"window": null}}`))
	if err != nil {
		t.Fatal(err)
	}
	if want.Fencing == nil || want.Network == nil || want.Services == nil || len(want.Services) > 0 {
		t.Errorf("the site would keep a section of %+v", want)
	}
	if updates := want.Updates.Onto(have.Updates); updates.Window != nil || updates.Rate != "20Mbit" {
		t.Errorf("the updates are %+v", updates)
	}
}
