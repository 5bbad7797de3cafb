package config

import (
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestLoadBalancerPool refuses each pool with an address that has another use, and each use of an address of the pool.
func TestLoadBalancerPool(t *testing.T) {
	nic := func(mac, address string) []spec.Interface {
		return []spec.Interface{{MAC: mac, Addresses: []string{address}, Gateway: "10.77.0.1"}}
	}
	const mac = "52:54:00:00:00:01"
	o := newTown(t, map[string]*spec.Config{
		"c": {Interfaces: nic(mac, "10.77.0.2/24"), PXE: "dhcp", Provisioning: mac, Range: "10.77.0.100-10.77.0.199"},
		"w": {Interfaces: nic("52:54:00:00:00:02", "10.77.0.10/24")},
	})
	o.update(func(tx *store.Tx) {
		h := *store.Hosts().Get(tx, "c")
		h.Personality = "controller"
		h.Addresses = []string{"10.77.0.20"}
		store.Hosts().Put(tx, &h)
	})
	site := func(pool string) *spec.SiteConfig {
		s, err := o.ShowSite(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		s.Addresses = []string{"10.77.0.50/24"}
		s.Kubernetes = &spec.Kubernetes{LoadBalancerPool: pool}
		s.Services = map[string]spec.Service{"web": {Addresses: []string{"10.77.0.60/24"}}}
		return s
	}
	for pool, want := range map[string]string{
		"10.77.0.40":              "want FIRST-LAST",
		"10.77.0.49-10.77.0.40":   "want FIRST-LAST",
		"10.77.0.200-10.77.0.232": "at most 32",
		"fd00::1-fd00::2":         "IPv4",
		"10.96.0.20-10.96.0.29":   "overlaps the cluster's network",
		"10.77.0.1-10.77.0.1":     "it is the gateway",
		"10.77.0.9-10.77.0.11":    "host w uses it",
		"10.77.0.19-10.77.0.21":   "host c has it",
		"10.77.0.49-10.77.0.51":   "it is the site address",
		"10.77.0.59-10.77.0.61":   "it is the address of a service group",
		"10.77.0.90-10.77.0.100":  "DHCP range",
		"10.77.0.250-10.77.0.255": "broadcast address",
		"10.78.0.40-10.78.0.49":   "in no subnet of controller c",
	} {
		_, err := o.ChangeSite(t.Context(), ann, site(pool))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "loadBalancerPool") {
			t.Errorf("%s: %v, want %q", pool, err, want)
		}
	}
	const pool = "10.77.0.40-10.77.0.49"
	disabled := site(pool)
	cloud := site(pool)
	disabled.Kubernetes.Disable = []string{spec.AddonLoadBalancer}
	cloud.OpenStack = &spec.OpenStack{
		Physical: map[string]string{"outside": "52:54:00:00:00:09"},
		Networks: map[string]spec.CloudNetwork{"public": {Subnet: "10.77.0.0/24", Physical: "outside"}},
	}
	for want, s := range map[string]*spec.SiteConfig{"remove one": disabled, "OpenStack's network public": cloud} {
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	if _, err := o.ChangeSite(t.Context(), ann, site(pool)); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*spec.Config){
		"host w uses it":      func(c *spec.Config) { c.Interfaces = nic("52:54:00:00:00:02", "10.77.0.45/24") },
		"belongs to the site": func(c *spec.Config) { c.Kubernetes = &spec.Kubernetes{} },
	} {
		c := *o.has("w")
		change(&c)
		if _, err := o.Change(t.Context(), ann, "w", &c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	plan, err := o.PlanSite(t.Context(), site("10.77.0.40-10.77.0.44"))
	if err != nil || !strings.Contains(strings.Join(plan.Warnings, "\n"), "leave the pool") {
		t.Errorf("a smaller pool has the plan %+v, %v", plan, err)
	}
}
