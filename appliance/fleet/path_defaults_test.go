package fleet

import (
	"testing"

	"roost/appliance/spec"
)

// TestUndoNetworkDefaults undoes a change to netplan's defaults, which a site would keep if the field were omitted.
func TestUndoNetworkDefaults(t *testing.T) {
	before := Settings{}
	before.Add(SiteScope, &spec.SiteConfig{})
	for have, want := range map[string]string{spec.NetplanDefaults: spec.LegacyDefaults, "": ""} {
		got, err := WithSettings(&spec.SiteConfig{Shared: spec.Shared{NetworkDefaults: have}}, before)
		if err != nil || got.NetworkDefaults != want {
			t.Errorf("from %q: got %+v, %v; want %q", have, got, err, want)
		}
	}
}
