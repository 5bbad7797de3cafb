package config

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

func siteWith(t *testing.T, fields string) *spec.SiteConfig {
	t.Helper()
	c := &spec.SiteConfig{}
	if err := json.Unmarshal([]byte("{"+fields+"}"), c); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestSystemNames(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	o.config.Root = t.TempDir()
	for name, mode := range map[string]fs.FileMode{
		"proc/sys/vm/swappiness": 0o644, "proc/sys/fs/file-nr": 0o444, "proc/sys/net/ipv4/conf/lo/rp_filter": 0o644,
		"proc/sys/net/netfilter/nf_conntrack_max": 0o644, "usr/lib/modules/6/modules.dep": 0o644,
		linux.ZoneDir + "/UTC": 0o644, linux.ZoneDir + "/Europe/Berlin": 0o644,
	} {
		text := "60\n"
		if strings.HasSuffix(name, ".dep") {
			text = "kernel/vfio-pci.ko: kernel/vfio.ko\n"
		}
		if err := linux.Replace(filepath.Join(o.config.Root, name), []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range [][2]string{
		{`"timeZone": "Europe/Berlin", "modules": [{"name": "vfio_pci"}]`, "<nil>"},
		{`"sysctl": {"net.ipv4.conf.bond0/7.rp_filter": "2", "net.sctp.rto_min": "1"}`, "<nil>"},
		{`"timeZone": "Europe/Berlim"`, "did you mean Europe/Berlin?"},
		{`"timeZone": "Berlin"`, "did you mean Europe/Berlin?"},
		{`"proxy": {"url": "http://p.example", "noProxy": ["r.example:5000"]}`, "all ports; write r.example"},
		{`"timeZone": "Europe"`, `"Europe"`},
		{`"sysctl": {"vm.swapiness": "1"}`, `"vm.swapiness": the kernel does not have it; did you mean vm.swappiness?`},
		{`"sysctl": {"net.netfilter.nf_conntrack_mx": "1"}`, "nf_conntrack_max?"},
		{`"sysctl": {"vm.swappiness": "10%"}`, "such as 60"},
		{`"sysctl": {"fs.file-nr": "1"}`, "read-only"},
		{`"sysctl": {"kernel.panic": "1"}, "kubernetes": {}`, "Kubernetes needs 10"},
		{`"sysctl": {"net.ipv4.conf.all.forwarding": "0"}, "kubernetes": {}`, "Kubernetes needs 1;"},
		{`"modules": [{"name": "vfio-pcie"}]`, "did you mean vfio_pci?"},
	} {
		if _, err := o.PlanSite(t.Context(), siteWith(t, test[0])); !strings.Contains(fmt.Sprint(err), test[1]) {
			t.Errorf("%s: %v", test[0], err)
		}
	}
}

func TestSystemNeedsAdmin(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	o.update(func(tx *store.Tx) { store.SetOperators(tx, map[images.Digest]string{"b": "bob operator"}) })
	bob := store.Actor{Name: "operator/bob", Role: "operator"}
	for fields, denied := range map[string]bool{
		`"proxy": {"url": "http://p.example"}`: true, `"sysctl": {"vm.a": "1"}`: true,
		`"modules": [{"name": "a"}]`: true, `"syslog": {"server": "a.example"}`: true,
		`"timeZone": "UTC", "ptp": {"interface": "a"}, "sysctl": {}`: false,
	} {
		_, ofSite := o.ChangeSite(t.Context(), bob, siteWith(t, fields))
		_, ofHost := o.Change(t.Context(), bob, "c", siteWith(t, fields).Host())
		if api.Denied.In(ofSite) != denied || api.Denied.In(ofHost) != denied || !denied && ofSite != nil {
			t.Errorf("%s: %v; %v", fields, ofSite, ofHost)
		}
	}
	if siteWith(t, `"certificateAuthorities": "a"`).AdminOnly(&spec.SiteConfig{}) == "" {
		t.Error("an operator can change the CAs")
	}
}

func TestProxyPassword(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	want := siteWith(t, `"proxy": {"url": "http://p.example", "username": "u", "password": "secret"}`)
	plan, _ := o.PlanSite(t.Context(), want)
	site, _ := o.ChangeSite(t.Context(), ann, want)
	host, _ := o.Show(t.Context(), "c")
	shown, _ := json.Marshal([]any{plan, site, host})
	if strings.Contains(string(shown), "secret") || strings.Count(string(shown), "p.example") != 3 {
		t.Errorf("shown: %s", shown)
	}
	_, err := o.change(func(c *spec.SiteConfig) { c.Proxy.NoProxy = servers("a.example") })
	if err != nil || o.has("c").Proxy.Password != "secret" {
		t.Errorf("the password is not kept: %v", err)
	}
	if _, err := o.change(func(c *spec.SiteConfig) { c.Proxy.URL = "http://q.example" }); !api.Invalid.In(err) {
		t.Errorf("another proxy gets the password: %v", err)
	}
}

func TestPlanSystem(t *testing.T) {
	have := siteWith(t, `"kubernetes": {}, "modules": [{"name": "a"}]`).Host()
	next := siteWith(t, `"kubernetes": {}, "proxy": {"url": "http://p.example"}, "ptp": {"interface": "a"}`).Host()
	for _, test := range []struct {
		supports, warning string
		restarts          int
	}{
		{"", "does not support ptp;", 1},
		{"ptp", "only by a restart", 2},
	} {
		h := &api.Host{Phase: api.InService}
		plan := &api.HostConfigPlan{}
		h.Supports = strings.Fields(test.supports)
		planSystem(plan, h, func() *api.Inventory { return nil }, have, next)
		if len(plan.Restarts) != test.restarts || !strings.Contains(plan.Warnings[0], test.warning) {
			t.Errorf("%+v: %+v", test, plan)
		}
	}
}

func TestNetworkSysctlTrial(t *testing.T) {
	if newTrial(siteWith(t, `"sysctl": {"vm.a": "1"}`).Host(), &spec.Config{}) != nil {
		t.Error("vm.a is on trial")
	}
	trial := newTrial(siteWith(t, `"sysctl": {"net.a": "1"}`).Host(), &spec.Config{})
	trial.reverted = true
	if len(trial.current().Sysctl) > 0 {
		t.Error("the previous network has the new sysctl")
	}
}

func TestOwnProxy(t *testing.T) {
	o := newRack(t, "w")
	use := func(p spec.Proxy) func(*spec.SiteConfig) { return func(c *spec.SiteConfig) { c.Proxy = &p } }
	o.wantOfSite(use(spec.Proxy{URL: "http://10.77.0.2:3128"}), "it is on controller c")
	o.wantOfSite(use(spec.Proxy{URL: "http://p.example"}), "")
	own := o.changed("w", func(c *spec.Config) { c.Proxy.URL = "http://q.example" })
	if _, err := o.Change(t.Context(), ann, "w", own); err != nil {
		t.Fatal(err)
	}
	o.wantOfSite(use(spec.Proxy{URL: "http://p.example", Username: "u", Password: "secret"}), "")
	if p := o.has("w").Proxy; p.Username+p.Password != "" || o.has("c").Proxy.Password != "secret" {
		t.Errorf("w has %+v, and c %+v", p, o.has("c").Proxy)
	}
}

// TestNetworkSysctlsTakeTurns checks that a wrong sysctl of the site cannot cut off all voters at once.
func TestNetworkSysctlsTakeTurns(t *testing.T) {
	for name, waits := range map[string]bool{"net.ipv4.conf.all.arp_ignore": true, "vm.swappiness": false} {
		a := agent(memory{}, nil)
		have := &spec.Config{Revision: 1}
		next := &spec.Config{Revision: 2}
		a.Changed = func(context.Context, *spec.Config) error { return nil }
		next.Sysctl = map[string]string{name: "8"}
		a.order(t, have)
		if err := a.Apply(t.Context(), &api.Orders{Config: next, NetworkAfter: "w"}); err != nil {
			t.Fatal(err)
		}
		if (a.revision == 1) != waits || risksVote(have, next) != waits {
			t.Errorf("%s: uses revision %d; risks its vote: %v", name, a.revision, risksVote(have, next))
		}
	}
}

func TestDisableIPv6(t *testing.T) {
	o := newRack(t, "w")
	set := func(link, value string) func(*spec.SiteConfig) {
		return func(c *spec.SiteConfig) {
			c.Sysctl = map[string]string{"net.ipv6.conf." + link + ".disable_ipv6": value}
		}
	}
	o.wantOfSite(set("all", "1"), "")
	o.wantOfSite(set("all", "0"), "")
	o.observe("w", func(h *api.Host) { h.Addresses = servers("fd00:77::1000") })
	o.wantOfSite(set("all", "1"), "would remove the address fd00:77::1000")
	o.observe("w", func(h *api.Host) { h.Addresses = servers("10.77.0.3 fd00:77::1000") })
	o.wantOfSite(set("all", "1"), "")
	o.wantOfSite(set("all", "0"), "")
	o.wantOfSite(func(c *spec.SiteConfig) {
		withSubnets(77)(c)
		c.Network.Subnets["six"] = spec.Subnet{Link: "eno1", VLAN: 6, CIDR: "fd00:6::/64", Pool: "fd00:6::2-fd00:6::9"}
	}, "")
	o.wantOfSite(set("all", "1"), "would remove the address fd00:6::2")
	o.wantOfSite(set("eno1/6", "1"), "would remove the address fd00:6::2")
	o.wantOfSite(set("eno2", "1"), "")
}
