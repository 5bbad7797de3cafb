package fleet

import (
	"slices"
	"testing"

	"roost/appliance/spec"
)

// TestPathAcrossMigration writes out the legacy network values while nothing, and while a change, is on trial.
func TestPathAcrossMigration(t *testing.T) {
	site := func(mtu int) *spec.SiteConfig {
		nic := spec.Ethernet{LinkSettings: spec.LinkSettings{DHCP4: true, MTU: mtu}}
		network := &spec.Network{Ethernets: map[string]spec.Ethernet{"eno1": nic}}
		return &spec.SiteConfig{Shared: spec.Shared{Network: network}}
	}
	observe := func(p Path, c *spec.SiteConfig) Path {
		present := Settings{}
		present.Add(SiteScope, c)
		return p.observe(present, true)
	}
	confirmed := observe(Path{}, site(1500))
	if p := observe(confirmed, site(1500).WithNetplanDefaults()); len(p.Pending) > 0 {
		t.Errorf("the migration is on trial: %v", p.Pending)
	}
	changed := site(9000).WithNetplanDefaults()
	p := observe(observe(confirmed, site(9000)), changed)
	if got := p.Pending.fields(); !slices.Equal(got, []string{"network"}) {
		t.Errorf("%q are on trial", got)
	}
	undone, err := WithSettings(changed, p.replaced())
	if err != nil || !undone.Host().SameLinks(site(1500).Host()) {
		t.Errorf("the undo returns to %+v, %v", undone, err)
	}
}
