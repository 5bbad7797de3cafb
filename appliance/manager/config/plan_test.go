package config

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	annKey       = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB ann"
	truncatedKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAA"
)

func static(n int, addresses ...string) []spec.Interface {
	return []spec.Interface{{MAC: fmt.Sprintf("52:54:00:00:00:%02x", n), Addresses: addresses}}
}

func (o *town) observe(id string, change func(*api.Host)) {
	o.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, id)
		change(h)
		store.Hosts().Put(tx, h)
	})
}

func (o *town) changed(id string, change func(*spec.Config)) *spec.Config {
	c := clone(o.has(id))
	change(c)
	return c
}

// TestAddressesOfOthers refuses to give a host, or the site, an address that is in use.
func TestAddressesOfOthers(t *testing.T) {
	controller := static(1, "10.77.0.2/24", "fd00::2/64", "fe80::1/64")
	controller[0].Gateway = "10.77.0.1"
	o := newTown(t, map[string]*spec.Config{"c": {Interfaces: controller}, "leased": {}, "away": {}, "c2": {}, "w": {}})
	o.observe("leased", func(h *api.Host) { h.Addresses = servers("10.77.0.130") })
	o.observe("away", func(h *api.Host) {
		h.Addresses = servers("10.77.0.131")
		h.Availability = api.Offline
	})
	o.observe("w", func(h *api.Host) { h.Addresses = servers("10.77.0.132") })
	o.update(func(tx *store.Tx) { store.Votes().PutAs(tx, "c2", &api.Member{Peer: "https://10.77.0.218:7444"}) })
	for address, refusal := range map[string]string{
		"10.77.0.2/24": "host c has it", "10.77.0.2/16": "host c has it", "FD00:0::2/64": "host c has it",
		"10.77.0.130/24": "host leased has it", "10.77.0.218/24": "host c2 has it",
		"10.77.0.1/24":   "it is the gateway of host c",
		"10.77.0.131/24": "", "10.77.0.132/24": "", "fe80::1/64": "",
	} {
		_, err := o.Plan(t.Context(), "w", &spec.Config{Interfaces: static(2, address)})
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: %v, want %q", address, err, refusal)
		}
	}
	if _, err := o.Change(t.Context(), ann, "w", &spec.Config{Interfaces: static(2, "10.77.0.2/24")}); err == nil {
		t.Error("a worker got the controller's address")
	}
	_, err := o.change(func(c *spec.SiteConfig) { c.Addresses = servers("10.77.0.130/24") })
	if err == nil || !strings.Contains(err.Error(), "host leased has it") {
		t.Errorf("a host's lease as the site's address: %v", err)
	}
}

// TestStoredProblems changes a site in which an earlier release stored what is now refused.
func TestStoredProblems(t *testing.T) {
	keys := []string{truncatedKey}
	o := newTown(t, map[string]*spec.Config{
		"c": {Interfaces: static(1, "10.77.0.2/24"), Shared: spec.Shared{AuthorizedKeys: keys}},
		"w": {Interfaces: static(2, "10.77.0.2/24"), Shared: spec.Shared{NTP: servers("ntp://10.77.0.1")}},
	})
	o.observe("c", func(h *api.Host) { h.Personality = "controller" })
	o.observe("w", func(h *api.Host) { h.Personality = "worker" })
	first, err := o.change(func(c *spec.SiteConfig) { c.DNS = servers("10.0.0.53") })
	if err != nil {
		t.Fatalf("an unrelated change of the site: %v", err)
	}
	for _, step := range []struct {
		host, refusal string
		change        func(*spec.Config)
	}{
		{"w", "", func(c *spec.Config) { c.DNS = servers("10.0.0.54") }},
		{"w", "", func(c *spec.Config) { c.AuthorizedKeys = keys }}, // the site's
		{"w", `time server "a,b"`, func(c *spec.Config) { c.NTP = append(c.NTP, "a,b") }},
		{"c", "it must keep the address 10.77.0.2", func(c *spec.Config) { c.Interfaces = nil }},
		{"w", "", func(c *spec.Config) { c.Interfaces = nil }},
	} {
		_, err := o.Change(t.Context(), ann, step.host, o.changed(step.host, step.change))
		if (err == nil) != (step.refusal == "") || err != nil && !strings.Contains(err.Error(), step.refusal) {
			t.Errorf("host %s: %v, want %q", step.host, err, step.refusal)
		}
	}
	if _, err := o.change(func(c *spec.SiteConfig) { c.AuthorizedKeys = []string{annKey} }); err != nil {
		t.Fatal(err)
	}
	if _, err := o.change(func(c *spec.SiteConfig) { c.AuthorizedKeys = keys }); !api.Invalid.In(err) {
		t.Errorf("a truncated key: %v", err)
	}
	plan, err := o.PlanRestore(t.Context(), first.Revision)
	if err != nil || len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "SSH key that was removed") {
		t.Errorf("the return to a revision with that key: %+v, %v", plan, err)
	}
}

// TestHostPlan plans a file that has nothing but interfaces.
func TestHostPlan(t *testing.T) {
	host := func(n int) *spec.Config {
		return &spec.Config{
			Interfaces: static(n, fmt.Sprintf("10.77.0.%d/24", n+1)),
			Shared:     spec.Shared{NTP: servers("10.0.0.1"), AuthorizedKeys: []string{annKey}},
		}
	}
	o := newTown(t, map[string]*spec.Config{"c": host(1), "w": host(2)})
	o.config.Restarts = func(h *api.Host, _ *api.Placement, _, after *spec.Config) []api.ConfigRestart {
		return []api.ConfigRestart{{Unit: fmt.Sprint(h.Name, after.Interfaces[0].MTU)}}
	}
	before := o.has("w")
	want := &spec.Config{Interfaces: static(2, "10.77.0.3/23"), Shared: spec.Shared{DNS: servers("10.0.0.53")}}
	want.Interfaces[0].MTU = 9000
	plan, err := o.Plan(t.Context(), "w", want)
	if err != nil || plan.Revision != before.Revision || o.has("w").Revision != before.Revision {
		t.Fatalf("got %+v, %v", plan, err)
	}
	var fields, units []string
	got := plan.Hosts[0]
	for _, c := range got.Changes {
		fields = append(fields, fmt.Sprint(c.Field, " ", c.After == nil))
	}
	for _, r := range got.Restarts {
		units = append(units, r.Unit)
	}
	for _, test := range [][2][]string{
		{fields, {
			"authorizedKeys true", "dns false", "interfaces.52:54:00:00:00:02.addresses false",
			"interfaces.52:54:00:00:00:02.mtu false", "ntp true",
		}},
		{units, {Networkd, "systemd-resolved.service", "systemd-timesyncd.service", "w9000"}},
		{got.Overrides, {"authorizedKeys", "dns", "ntp"}},
		{got.Removed, {"authorizedKeys", "ntp"}},
	} {
		if !slices.Equal(test[0], test[1]) {
			t.Errorf("got %q, want %q", test[0], test[1])
		}
	}
	for _, text := range []string{"on trial", "No SSH key remains", "overlaps 10.77.0.0/24 on c.", "MTU, 1500, on c."} {
		if !strings.Contains(strings.Join(got.Warnings, "\n"), text) {
			t.Errorf("no warning %q in %q", text, got.Warnings)
		}
	}
	if c, err := o.Change(t.Context(), ann, "w", want); err != nil || c.Hostname != "w" {
		t.Fatalf("without a hostname: %+v, %v", c, err)
	}
	if _, err := o.change(func(c *spec.SiteConfig) { c.Hosts = []string{"10.0.0.9 registry"} }); err != nil {
		t.Fatal(err)
	}
	plan, err = o.PlanFollow(t.Context(), "w", servers("authorizedKeys"))
	if err != nil || len(plan.Hosts[0].Changes) != 1 || o.has("w").AuthorizedKeys != nil {
		t.Errorf("following the site: %+v, %v", plan, err)
	}
}

// TestSitePlanWarnings plans changes of what only the site has.
func TestSitePlanWarnings(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {Interfaces: static(1, "10.77.0.2/24")}, "c2": {}})
	o.observe("c", func(h *api.Host) { h.Personality = "controller" })
	o.observe("c2", func(h *api.Host) {
		h.Personality = "controller"
		h.Addresses = servers("10.77.0.130")
	})
	if _, err := o.change(func(c *spec.SiteConfig) { c.Addresses = servers("10.77.0.100/24") }); err != nil {
		t.Fatal(err)
	}
	for addresses, want := range map[string][]string{
		"10.77.0.100/25": {"no subnet of c2:"},
		"10.77.0.100/24": nil,
		"":               {"stops answering at 10.77.0.100"},
		"10.78.0.100/24": {"stops answering at 10.77.0.100", "10.78.0.100/24 is in no subnet of c, c2:"},
	} {
		plan, err := o.PlanSite(t.Context(), &spec.SiteConfig{Addresses: servers(addresses)})
		if err != nil || !slices.EqualFunc(plan.Warnings, want, strings.Contains) {
			t.Errorf("%q: %+v, %v; want %q", addresses, plan, err, want)
		}
	}
	target := &spec.BackupTarget{Directory: "/var/lib/roost/control/outside"}
	plan, err := o.PlanSite(t.Context(), &spec.SiteConfig{Backup: target})
	if err != nil || len(plan.Changes) != 1 || plan.Changes[0].Field != "backup" {
		t.Errorf("a backup target: %+v, %v", plan, err)
	}
}

// TestPeers lists the other hosts that a network trial can expect to answer.
func TestPeers(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"1": {}, "2": {}, "3": {}, "4": {}})
	for _, id := range servers("1 2 3") {
		o.observe(id, func(h *api.Host) {
			h.Phase = api.InService
			h.Addresses = servers("fd00::" + id)
		})
	}
	o.observe("3", func(h *api.Host) { h.Availability = api.Offline })
	o.observe("4", func(h *api.Host) {
		h.Phase = api.Installing
		h.Addresses = servers("fd00::4")
	})
	if list, err := o.Peers(t.Context(), "1"); err != nil || !slices.Equal(list.Items, servers("[fd00::2]:22")) {
		t.Errorf("got %+v, %v", list, err)
	}
}

// leaving is the context of a client that disconnects as soon as its change is committed.
type leaving struct {
	context.Context
	store  *store.Store
	cancel func()
}

func (l leaving) Done() <-chan struct{} {
	l.store.View(context.Background(), func(tx *store.Tx) error {
		if store.SiteRevisions().Last(tx) != nil {
			l.cancel()
		}
		return nil
	})
	return l.Context.Done()
}

// TestClientDisconnects derives the configurations of hosts although nobody waits for the answer.
func TestClientDisconnects(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}, "w": {}})
	var log bytes.Buffer
	o.config.Log = slog.New(slog.NewTextHandler(&log, nil))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o.ChangeSite(leaving{ctx, o.store, cancel}, ann, &spec.SiteConfig{Shared: spec.Shared{DNS: servers("10.0.0.53")}})
	if ctx.Err() == nil || log.Len() > 0 || o.has("w").DNS == nil {
		t.Errorf("the host has %q after %v; log: %s", o.has("w").DNS, ctx.Err(), &log)
	}
}

func TestPlanWarnsWithoutAddress(t *testing.T) {
	bare := spec.Interface{MAC: "52:54:00:00:00:02"}
	dhcp := spec.Interface{MAC: "52:54:00:00:00:03", DHCP: true}
	have := &spec.Config{Interfaces: static(2, "10.77.0.3/24")}
	for _, test := range []struct {
		interfaces []spec.Interface
		want       bool
	}{
		{[]spec.Interface{bare}, true},
		{[]spec.Interface{bare, dhcp}, false},
		{static(2, "10.77.0.4/24"), false},
		{nil, false}, // every NIC uses DHCP
	} {
		warnings := networkWarnings(&api.Host{}, have, &spec.Config{Interfaces: test.interfaces})
		if got := strings.Contains(strings.Join(warnings, "\n"), "No interface has an address"); got != test.want {
			t.Errorf("%+v: warnings %q", test.interfaces, warnings)
		}
	}
}

func TestWindowWarnings(t *testing.T) {
	for name, c := range map[string]struct {
		updates *spec.Updates
		want    string
	}{
		"no window":   {},
		"own zone":    {updates: &spec.Updates{Window: &spec.Window{TimeZone: "Asia/Tokyo"}}},
		"site's zone": {&spec.Updates{Window: &spec.Window{}}, "moves from time zone Europe/Berlin to UTC"},
	} {
		have := &spec.SiteConfig{Updates: c.updates}
		next := &spec.SiteConfig{Updates: c.updates}
		have.TimeZone = "Europe/Berlin"
		got := strings.Join(windowWarnings(have, next), "")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// TestSiteChanges lists each changed value that no host shows.
func TestSiteChanges(t *testing.T) {
	have := &spec.SiteConfig{
		Shared:  spec.Shared{DNS: servers("10.0.0.1"), NTP: servers("10.0.0.1")},
		Updates: &spec.Updates{Rate: "2Mbit", Window: &spec.Window{From: "22:00", To: "04:00"}},
		Backup:  &spec.BackupTarget{SMB: &spec.SMBShare{Password: "before"}},
	}
	next := &spec.SiteConfig{Backup: &spec.BackupTarget{SMB: &spec.SMBShare{Password: "after"}}}
	got := fmt.Sprint(siteChanges(have, next, []api.HostConfigPlan{{Changes: []api.FieldChange{{Field: "ntp"}}}}))
	const want = "[{backup.smb.password (previous) (new)} {dns [10.0.0.1] <nil>} {updates.rate 2Mbit <nil>} " +
		"{updates.window map[from:22:00 to:04:00] <nil>}]"
	if got != want {
		t.Errorf("got %s", got)
	}
}
