package fleet

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

// TestOrderedNetworkDefaults applies the patches of orders to stored configurations.
func TestOrderedNetworkDefaults(t *testing.T) {
	const netplan = `"networkDefaults": "netplan"`
	const bridge = `"network": {"bridges": {"br0": {"parameters": {%s"forward-delay": 4}}}}`
	plain := fmt.Sprintf(bridge, "")
	off, on := fmt.Sprintf(bridge, `"stp": false, `), fmt.Sprintf(bridge, `"stp": true, `)
	for name, test := range map[string]struct{ stored, order, defaults, drift string }{
		"omitted":                  {netplan, "", "netplan", ""},
		"removed":                  {netplan, `"networkDefaults": null`, "legacy", "networkDefaults"},
		"removed already":          {"", `"networkDefaults": null`, "", ""},
		"legacy already":           {"", `"networkDefaults": "legacy"`, "legacy", ""},
		"stored by release 0.3":    {plain, off, "", ""},
		"STP turned on":            {on, off, "", "network.bridges.br0.parameters.stp"},
		"STP turned on by netplan": {netplan + "," + plain, off, "netplan", "network.bridges.br0.parameters.stp"},
	} {
		have := &spec.SiteConfig{}
		if err := json.Unmarshal([]byte("{"+test.stored+"}"), have); err != nil {
			t.Fatal(err)
		}
		want, err := Patched(have, json.RawMessage("{"+test.order+"}"))
		if err != nil {
			t.Fatal(err)
		}
		drift := strings.Join(patch.Fields(patch.Diff(meaningOf(have), meaningOf(want))), " ")
		if want.NetworkDefaults != test.defaults || drift != test.drift {
			t.Errorf("%s: defaults %q, drift %q; want %q, %q",
				name, want.NetworkDefaults, drift, test.defaults, test.drift)
		}
		if test.order == off && !want.Network.Bridges["br0"].Parameters.NoSTP {
			t.Errorf("%s: the order has lost stp: false", name)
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
