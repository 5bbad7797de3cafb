package config

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func filteredTown(t *testing.T, f *spec.Firewall) *town {
	o := newTown(t, map[string]*spec.Config{"c": {
		Interfaces: []spec.Interface{{MAC: "52:54:00:00:00:01", Addresses: servers("10.77.0.2/24")}},
		Shared:     spec.Shared{Firewall: f},
	}})
	o.update(func(tx *store.Tx) { store.Hosts().Put(tx, &api.Host{ID: "c", Name: "c", Personality: "controller"}) })
	return o
}

func TestFirewallChanges(t *testing.T) {
	o := filteredTown(t, nil)
	office := &spec.Firewall{Management: servers("192.0.2.0/24")}
	closed := &spec.Firewall{Rules: map[string]spec.FirewallRule{"all": {Action: "deny", From: servers("any")}}}
	for _, step := range []struct {
		role, source string
		want, stored *spec.Firewall
		refusal      string
	}{
		{"operator", "192.0.2.7", office, nil, "ask an admin"},
		{"admin", "198.51.100.7", office, nil, "would deny your address 198.51.100.7"},
		{"admin", "192.0.2.7", office, office, ""},
		{"operator", "192.0.2.7", nil, office, ""}, // an omitted section is kept
		{"admin", "192.0.2.7", closed, office, "would deny your address"},
		{"admin", "10.77.0.9", closed, closed, ""},
		{"admin", api.HubSource, &spec.Firewall{}, &spec.Firewall{Mode: spec.FirewallEnforce}, ""},
	} {
		by := store.Actor{Name: "operator/x", Role: step.role, Source: step.source}
		host := o.has("c")
		host.Firewall = step.want
		host.Revision = 0
		_, ofSite := o.ChangeSite(t.Context(), by, &spec.SiteConfig{Shared: host.Shared})
		_, ofHost := o.Change(t.Context(), by, "c", host)
		for _, err := range []error{ofSite, ofHost} {
			if (err == nil) != (step.refusal == "") || !strings.Contains(fmt.Sprint(err), step.refusal) {
				t.Errorf("%+v: %v", step, err)
			}
		}
		if got := o.has("c").Firewall; !got.Equal(step.stored) {
			t.Fatalf("%+v: the host has %+v", step, got)
		}
	}
}

func TestFirewallSurvivesRestore(t *testing.T) {
	backup := filteredTown(t, nil)
	current := filteredTown(t, nil)
	want := &spec.Firewall{Mode: spec.FirewallAudit}
	_, err := current.change(func(c *spec.SiteConfig) { c.Firewall = want })
	err = errors.Join(err, current.store.View(t.Context(), func(tx *store.Tx) error {
		_, err := backup.Merge(t.Context(), tx, ann)
		return err
	}))
	if got := backup.has("c").Firewall; err != nil || !got.Equal(want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestFirewallMembers(t *testing.T) {
	o := filteredTown(t, nil)
	o.update(func(tx *store.Tx) {
		put := func(id string, phase api.Phase, address, nat string) {
			store.Hosts().Put(tx, &api.Host{ID: id, Name: id, Phase: phase,
				HostStatus: api.HostStatus{Addresses: servers(address), NATAddress: nat}})
		}
		put("stranger", api.Discovered, "10.77.0.128", "")
		put("joining", api.Approved, "10.77.0.129", "")
		put("witness", api.InService, "192.168.1.9", "203.0.113.1")
		store.Votes().PutAs(tx, "c", &api.Member{Host: "c", Peer: "https://10.77.0.3:7444"})
		store.Inventories().PutAs(tx, "witness",
			&api.Inventory{Links: []api.Link{{Addresses: []string{"192.168.1.9/24", "fe80::1/64"}}}})
	})
	o.update(func(tx *store.Tx) {
		const want = "{[10.77.0.2/32 10.77.0.3/32 10.77.0.129/32 192.168.1.9/32] [203.0.113.1/32] " +
			"[10.77.0.0/24 192.168.1.0/24] [10.77.0.3/32] [] []}"
		if got := fmt.Sprint(firewall.MembersOf(tx)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestFirewallTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder(t)
		unfiltered := func(c *spec.Config) bool { return c.Firewall == nil && c.AuthorizedKeys == nil }
		h.Filter = func(context.Context, *spec.Config) error { return errors.New("no such module") }
		h.change(func(c *spec.Config) {
			c.Firewall = &spec.Firewall{Mode: spec.FirewallEnforce}
			c.AuthorizedKeys = nil
		})
		h.expect("rules that do not load", 0, unfiltered)

		h.Filter = nil
		h.wanted = clone(h.wanted)
		h.wanted.Revision++
		for range 20 {
			if h.inUse.Firewall == nil {
				orders := &api.Orders{}
				if h.revision != h.wanted.Revision {
					orders.Config = h.wanted
				}
				_ = h.Apply(t.Context(), orders)
			}
			h.Review(t.Context())
			time.Sleep(10 * time.Second)
		}
		h.expect("rules that cut the host off", 0, unfiltered)
		if !strings.Contains(fmt.Sprint(h.lastErr), "made the controller unreachable") {
			t.Errorf("it reports %v", h.lastErr)
		}
		h.change(func(*spec.Config) {})
		h.expect("retry", 0, func(c *spec.Config) bool { return c.Firewall != nil && h.trial == nil })
	})
}

func TestRuleWarnings(t *testing.T) {
	for want, rule := range map[string]spec.FirewallRule{
		"closes declared ports": {Action: "deny", From: []string{"any"}},
		"has no port":           {From: []string{"192.0.2.0/24"}},
		"opens port 7444":       {Port: "7444", From: []string{"any"}},
		"":                      {Protocol: "vrrp", From: []string{"any"}},
	} {
		next := &spec.Firewall{Rules: map[string]spec.FirewallRule{"x": rule}}
		got := strings.Join(ruleWarnings(&spec.Firewall{}, next), " ")
		if !strings.Contains(got, want) || want == "" && got != "" || ruleWarnings(next, next) != nil {
			t.Errorf("%+v: got %q, want %q, and only once", rule, got, want)
		}
	}
}
