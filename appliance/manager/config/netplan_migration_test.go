package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/manager/config/firewall"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// legacyNetwork is the network of a site that was created before release 0.4.
const legacyNetwork = `"network": {
	"ethernets": {"eno1": {}, "eno2": {}},
	"bonds": {"bond0": {"interfaces": ["eno1"], "parameters": {"mode": "802.3ad"}}},
	"bridges": {"br0": {"interfaces": ["eno2"], "parameters": {"forward-delay": 4}}},
	"subnets": {"m": {
		"roles": ["management"], "link": "bond0", "cidr": "10.77.0.0/24", "pool": "10.77.0.2-10.77.0.9"}}}`

// newLegacyRack returns such a site. The host dhcp adds a lease, ahead has netplan's defaults, and plain has no
// overrides.
func newLegacyRack(t *testing.T) *town {
	o := newRack(t, "plain", "dhcp", "ahead")
	if _, err := o.ChangeSite(t.Context(), ann, siteWith(t, legacyNetwork)); err != nil {
		t.Fatal(err)
	}
	o.patchHost("dhcp", `{"network": {"bridges": {"br0": {"dhcp4": true}}}}`)
	o.patchHost("ahead", `{"networkDefaults": "netplan"}`)
	return o
}

func (o *town) patchHost(host, changes string) {
	o.t.Helper()
	want, err := shownHost(o.has(host)).Patched([]byte(changes))
	if err == nil {
		_, err = o.ForceChange(o.t.Context(), ann, host, want)
	}
	if err != nil {
		o.t.Fatal(err)
	}
}

// migrateNetwork runs the site's migration, which writes the legacy values out.
func (o *town) migrateNetwork() {
	o.t.Helper()
	o.update(func(tx *store.Tx) {
		for _, h := range store.Hosts().List(tx) {
			h.Level = images.CurrentLevel
			store.Hosts().Put(tx, h)
		}
	})
	g := &Migration{
		Configs: o.Manager, Firewalls: &firewall.Manager{}, Monotonic: time.Now,
		TriesOrder: func(*store.Tx) bool { return false },
	}
	if err := g.Ensure(o.t.Context()); err != nil {
		o.t.Fatal(err)
	}
}

func (o *town) configs() map[string]*spec.Config {
	out := map[string]*spec.Config{}
	for _, host := range servers("c plain dhcp ahead") {
		out[host] = o.has(host)
	}
	return out
}

// wantSameLinks requires that all hosts have netplan's defaults, and that none notices that.
func (o *town) wantSameLinks(when string, before map[string]*spec.Config) {
	o.t.Helper()
	for host, now := range o.configs() {
		was := before[host]
		if now.HasLegacyNetwork() || !slices.Equal(renderLinks(was), renderLinks(now)) || !now.SameLinks(was) {
			o.t.Errorf("%s, %s has the defaults %q and\n%swant\n%s", when, host, now.NetworkDefaults, rendered(now),
				rendered(was))
		}
	}
}

func TestMigrateOverrides(t *testing.T) {
	o := newLegacyRack(t)
	before := o.configs()
	o.migrateNetwork()
	o.wantSameLinks("after the migration", before)
	const br0 = "network.bridges.br0."
	for host, want := range map[string][]string{
		"plain": nil,
		"dhcp":  {br0 + "dhcp4", br0 + "dhcp4-overrides", br0 + "link-local"},
		"ahead": {"network.bonds.bond0.parameters.lacp-rate", br0 + "link-local", br0 + "parameters.stp"},
	} {
		plan, err := o.Plan(t.Context(), host, shownHost(o.has(host)))
		if err != nil || len(plan.Hosts[0].Changes) > 0 || !slices.Equal(plan.Hosts[0].Overrides, want) {
			t.Errorf("%s: got %+v, %v; want the overrides %q", host, plan, err, want)
		}
	}
	o.wantOfSite(func(c *spec.SiteConfig) { c.Network = siteWith(t, legacyNetwork).Network }, "")
	for host, c := range o.configs() {
		if !strings.Contains(rendered(c), "LACPTransmitRate=slow") {
			t.Errorf("%s does not follow the site:\n%s", host, rendered(c))
		}
	}
}

// TestMigrateHostsOwnNetwork migrates a host with a bond of its own, whose site has no network.
func TestMigrateHostsOwnNetwork(t *testing.T) {
	const own = `{"network": {"ethernets": {"eno1": {}}, "bonds": {"bond0": {
		"interfaces": ["eno1"], "parameters": {"mode": "802.3ad"}, "addresses": ["10.77.0.7/24"]}}}}`
	for name, site := range map[string]string{"no revision": "", "netplan": `"networkDefaults": "netplan"`} {
		o := newRack(t, "plain", "dhcp", "ahead")
		if site != "" {
			if _, err := o.ChangeSite(t.Context(), ann, siteWith(t, site)); err != nil {
				t.Fatal(err)
			}
		}
		stored := o.has("plain")
		if err := json.Unmarshal([]byte(own), stored); err != nil {
			t.Fatal(err)
		}
		stored.NetworkDefaults = ""
		o.update(func(tx *store.Tx) { store.Configs().PutAs(tx, "plain", stored) }) // as release 0.4 does
		before := o.configs()
		o.migrateNetwork()
		o.wantSameLinks(name, before)
	}
}

// TestPinnedOverride keeps an override that has the site's value, and so must not follow it.
func TestPinnedOverride(t *testing.T) {
	const pinned = `{"network":{"bonds":{"bond0":{"parameters":{"mode":"802.3ad"}}}}}`
	got, err := json.Marshal(netplanOverrides(parse([]byte(pinned)), siteWith(t, legacyNetwork)))
	if err != nil || string(got) != pinned {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestRestoreLegacyRevisions(t *testing.T) {
	o := newLegacyRack(t)
	before := o.configs()
	site, err := o.ShowSite(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	o.migrateNetwork()
	shown, err := o.ShowSite(t.Context(), site.Revision)
	if err != nil || shown.NetworkDefaults != "" || shown.Network.Bonds["bond0"].Parameters.LACPRate != "fast" {
		t.Errorf("the site's revision is shown as %+v, %v", shown, err)
	}
	own, err := o.ShowRevision(t.Context(), "dhcp", before["dhcp"].Revision)
	if err != nil || own.NetworkDefaults != "" || own.Network.Bridges["br0"].DHCP4Overrides.RouteMetric != 1024 {
		t.Errorf("the host's revision is shown as %+v, %v", own, err)
	}
	o.wantOfSite(func(c *spec.SiteConfig) { c.Network = siteWith(t, legacyNetwork).Network }, "")
	if _, err := o.Restore(t.Context(), ann, site.Revision); err != nil {
		t.Fatal(err)
	}
	o.wantSameLinks("after a restore of the site", before)
	o.patchHost("dhcp", `{"network": {"bridges": {"br0": {"dhcp4-overrides": null}}}}`)
	if _, err := o.RestoreHost(t.Context(), ann, "dhcp", before["dhcp"].Revision, true); err != nil {
		t.Fatal(err)
	}
	o.wantSameLinks("after a restore of a host", before)
}

// TestMergeLegacyBackup restores a backup from before the migration into a site that has netplan's values by now.
func TestMergeLegacyBackup(t *testing.T) {
	backup := newLegacyRack(t)
	now := newLegacyRack(t)
	now.migrateNetwork()
	now.wantOfSite(func(c *spec.SiteConfig) { c.Network = siteWith(t, legacyNetwork).Network }, "")
	for range 30 { // a restored store continues above the current revision
		backup.update(func(tx *store.Tx) { tx.Audit(ann, "restore site", "site/lab", "") })
	}
	err := now.store.View(t.Context(), func(tx *store.Tx) error {
		_, err := backup.Merge(t.Context(), tx, ann)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	backup.wantSameLinks("after the restore", now.configs())
}

// TestFileFromBeforeMigration applies a file that has none of the values that the migration has written.
func TestFileFromBeforeMigration(t *testing.T) {
	o := newLegacyRack(t)
	o.migrateNetwork()
	have, err := o.ShowSite(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	merged, err := have.Patched([]byte("{" + legacyNetwork + "}"))
	if err != nil {
		t.Fatal(err)
	}
	differences := []string{
		"lacp-rate fast <nil>", "parameters.stp false <nil>", "link-local [] <nil>", "is on trial", "[network.stp]",
	}
	for name, test := range map[string]struct {
		want    *spec.SiteConfig
		changes bool
	}{
		"merged":                {merged, false},
		"with the legacy value": {siteWith(t, legacyNetwork+`, "networkDefaults": "legacy"`), false},
		"replacing":             {siteWith(t, legacyNetwork), true},
		"with netplan's value":  {siteWith(t, legacyNetwork+`, "networkDefaults": "netplan"`), true},
	} {
		plan, err := o.PlanSite(t.Context(), test.want)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, text := range differences {
			if got := fmt.Sprint(plan); strings.Contains(got, text) != test.changes {
				t.Errorf("%s: want %q in the plan: %t\n%s", name, text, test.changes, got)
			}
		}
	}
}
