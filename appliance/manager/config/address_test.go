package config

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestSiteAddresses gives a site addresses of its own. Controllers alone learn them, no host has them differently, and
// nobody else gets them.
func TestSiteAddresses(t *testing.T) {
	nic := func(mac, address string) []spec.Interface {
		return []spec.Interface{{MAC: mac, Addresses: []string{address}}}
	}
	o := newTown(t, map[string]*spec.Config{
		"c": {Interfaces: nic("52:54:00:00:00:01", "10.77.0.2/24")},
		"w": {Interfaces: nic("52:54:00:00:00:02", "10.77.0.3/24")},
	})
	o.update(func(tx *store.Tx) {
		h := *store.Hosts().Get(tx, "c")
		h.Personality = "controller"
		store.Hosts().Put(tx, &h)
	})
	first, err := o.ShowSite(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	addresses := []string{"10.77.0.50/24", "fd00:77::50/64"}
	want := *first
	want.Addresses = addresses
	plan, err := o.PlanSite(t.Context(), &want)
	if err != nil || len(plan.Hosts) != 2 || len(plan.Hosts[1].Changes) > 0 ||
		!slices.EqualFunc(plan.Hosts[0].Changes, []string{"siteAddresses"}, func(c api.FieldChange, f string) bool {
			return c.Field == f
		}) {
		t.Errorf("plan %+v, %v; want siteAddresses to change on the controller alone", plan, err)
	}
	shown, err := o.ChangeSite(t.Context(), ann, &want)
	if err != nil || !slices.Equal(shown.Addresses, addresses) {
		t.Fatalf("shown %+v, %v", shown, err)
	}
	if c, w := o.has("c"), o.has("w"); !slices.Equal(c.SiteAddresses, addresses) || w.SiteAddresses != nil {
		t.Errorf("controller has %q, worker %q", c.SiteAddresses, w.SiteAddresses)
	}
	plan, err = o.PlanSite(t.Context(), shown)
	if err != nil || len(plan.Hosts[0].Overrides) > 0 || len(plan.Hosts[1].Overrides) > 0 {
		t.Errorf("plan %+v, %v; want no host to differ", plan, err)
	}

	for _, test := range []struct {
		host, want string
		change     func(*spec.Config)
	}{
		{"c", "", func(c *spec.Config) {
			c.SiteAddresses = nil
			c.DNS = []string{"10.77.0.9"}
		}}, // an older command
		{"c", "siteAddresses belong to the site", func(c *spec.Config) { c.SiteAddresses = []string{"10.77.0.51/24"} }},
		{"w", "siteAddresses belong to the site", func(c *spec.Config) { c.SiteAddresses = addresses }},
		{"w", "host w uses it", func(c *spec.Config) {
			c.Interfaces = nic("52:54:00:00:00:02", "10.77.0.50/24")
		}},
	} {
		c := *o.has(test.host)
		test.change(&c)
		_, err := o.Change(t.Context(), ann, test.host, &c)
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("host %s: %v, want %q", test.host, err, test.want)
		}
	}
	if c := o.has("c"); !slices.Equal(c.SiteAddresses, addresses) {
		t.Errorf("controller has %q after a change by an older command", c.SiteAddresses)
	}

	for address, want := range map[string]string{
		"10.77.0.3/24": "host w uses it",
		"10.77.0.0/24": "network or broadcast address",
		"nowhere":      "want an address with prefix length",
	} {
		_, err := o.change(func(c *spec.SiteConfig) { c.Addresses = []string{address} })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", address, err, want)
		}
	}
	if _, err := o.Restore(t.Context(), ann, shown.Revision); err != nil {
		t.Error(err)
	}
	if _, err := o.change(func(c *spec.SiteConfig) { c.Addresses = nil }); err != nil ||
		o.has("c").SiteAddresses != nil {
		t.Errorf("controller keeps %q, %v", o.has("c").SiteAddresses, err)
	}
}

// TestRenderSiteAddresses changes no files but those of the interface that is to hold an address of the site.
func TestRenderSiteAddresses(t *testing.T) {
	c := &spec.Config{Hostname: "c", Interfaces: []spec.Interface{
		{MAC: "52:54:00:00:00:01", Addresses: []string{"10.77.0.2/24"}},
		{MAC: "52:54:00:00:00:02", Addresses: []string{"10.78.0.2/24"}},
		{MAC: "52:54:00:00:00:03", DHCP: true},
	}}
	before := Render(c)
	c.SiteAddresses = []string{"10.77.0.50/24"}
	for n, file := range Render(c) {
		want := before[n].Text
		if strings.Contains(want, "10.77.0.2") {
			want += "KeepConfiguration=dhcp\n"
		}
		if file.Text != want {
			t.Errorf("%s is %q, want %q", file.Path, file.Text, want)
		}
	}
}

// TestBroadcastNameServer checks that a plan warns of a broadcast address as name server, but accepts it.
func TestBroadcastNameServer(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{
		"c": {Interfaces: []spec.Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{"10.77.0.2/24"}}}},
	})
	o.update(func(tx *store.Tx) {
		h := *store.Hosts().Get(tx, "c")
		h.Personality = "controller"
		store.Hosts().Put(tx, &h)
	})
	site, err := o.ShowSite(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	want := *site
	want.DNS = []string{"10.77.0.53", "10.77.0.255", "10.78.0.255"}
	plan, err := o.PlanSite(t.Context(), &want)
	if err != nil {
		t.Fatal(err)
	}
	if got := plan.Hosts[0].Warnings; len(got) != 1 ||
		!strings.Contains(got[0], "10.77.0.255 (dns) is the network or broadcast address of 10.77.0.0/24") {
		t.Errorf("warnings: %q", got)
	}
}
