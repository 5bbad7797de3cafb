package config

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestChange gives a host another configuration, unless it was made from one that no longer stands.
func TestChange(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, err = s.Update(t.Context(), func(tx *store.Tx) error {
		for _, id := range []string{"h1", "h2"} {
			store.Hosts().Put(tx, &api.Host{Schema: 1, ID: id, Name: "host-" + id})
		}
		store.Configs().PutAs(tx, "h1", &spec.Config{
			Schema: 1, Hostname: "host-h1",
			Interfaces: []spec.Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{"10.77.0.2/24"}}},
		})
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab", Controllers: []string{"https://10.77.0.2:7443"}})
		machine := &api.Inventory{
			Schema: 1, Memory: 4 << 30, NICs: []api.NIC{{MAC: "52:54:00:00:00:01"}, {MAC: "52:54:00:00:00:02"}},
		}
		store.Inventories().PutAs(tx, "h1", machine)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	m := New(Config{Store: s})
	by := store.Actor{Name: "operator/ann", Role: "admin"}
	first, err := m.Show(t.Context(), "host-h1")
	if err != nil || first.Revision == 0 {
		t.Fatalf("got %+v, %v", first, err)
	}
	with := func(change func(*spec.Config)) *spec.Config {
		c := *first
		change(&c)
		return &c
	}
	for _, test := range []struct {
		what, host string
		want       *spec.Config
		kind       api.Kind // empty: it is taken
	}{
		{"a name server that is none", "h1", with(func(c *spec.Config) { c.DNS = []string{"x"} }), api.Invalid},
		{"a disk that is none", "h1", with(func(c *spec.Config) {
			c.Ceph = &spec.Ceph{Copies: 1, Disks: []spec.CephDisk{{Path: "x"}}}
		}), api.Invalid},
		{"another name", "h1", with(func(c *spec.Config) { c.Hostname = "other" }), api.Invalid},
		{"another address for the site's controller", "h1", with(func(c *spec.Config) {
			c.Interfaces = []spec.Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{"10.77.0.3/24"}}}
		}), api.Invalid},
		{"an interface that the machine lacks", "h1", with(func(c *spec.Config) {
			c.Interfaces = []spec.Interface{{MAC: "52:54:00:00:00:03", Addresses: []string{"10.77.0.2/24"}}}
		}), api.Invalid},
		{"all memory in huge pages", "h1", with(func(c *spec.Config) {
			c.HugePages = []spec.HugePages{{Size: "2Mi", Count: 2048}}
		}), api.Invalid},
		{"a name server", "h1", with(func(c *spec.Config) { c.DNS = []string{"10.0.0.1"} }), ""},
		{"the same file once more", "h1", with(func(c *spec.Config) { c.DNS = []string{"10.0.0.1"} }), ""},
		{"from the first again", "h1", with(func(c *spec.Config) { c.DNS = nil }), api.Conflict},
		{"from whatever there is", "h1", with(func(c *spec.Config) {
			c.DNS = nil
			c.Revision = 0
		}), ""},
		{"the site's address on another interface", "h1", with(func(c *spec.Config) {
			c.Revision = 0
			c.Interfaces = []spec.Interface{
				{MAC: "52-54-00-00-00-02", Addresses: []string{"10.77.0.2/24"}},
			}
		}), ""},
		{"Kubernetes", "h1", with(func(c *spec.Config) {
			c.Kubernetes = &spec.Kubernetes{}
			c.Revision = 0
		}), ""},
		{"the same in full", "h1", with(func(c *spec.Config) {
			c.Kubernetes = &spec.Kubernetes{Domain: "cluster.local"}
			c.Revision = 0
		}), ""},
		{"other addresses of its services", "h1", with(func(c *spec.Config) {
			c.Kubernetes = &spec.Kubernetes{Services: "10.97.0.0/16"}
			c.Revision = 0
		}), api.Invalid},
		{"a host that was not admitted", "h2", first, api.NotFound},
		{"no host", "h3", first, api.NotFound},
	} {
		got, err := m.Change(t.Context(), by, test.host, test.want)
		if test.kind == "" && (err != nil || got.Revision <= first.Revision || len(got.DNS) != len(test.want.DNS)) ||
			test.kind != "" && !test.kind.In(err) {
			t.Errorf("%s: got %+v, %v", test.what, got, err)
		}
	}
}

// TestPasswords shows no password of a registry, and keeps those that a configuration made from the one shown leaves
// out.
func TestPasswords(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, err = s.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, &api.Host{Schema: 1, ID: "h1", Name: "one"})
		store.Configs().PutAs(tx, "h1", &spec.Config{Schema: 1, Hostname: "one"})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	m := New(Config{Store: s})
	by := store.Actor{Name: "operator/ann", Role: "admin"}
	for _, test := range []struct {
		given, kept string // user:password
	}{
		{"edge:one", "edge:one"}, {"edge:", "edge:one"}, {"edge:two", "edge:two"}, {"other:", ""}, {"", ""},
		{"edge:", ""},
	} {
		r := spec.Registry{Name: "registry.site"}
		r.Username, r.Password, _ = strings.Cut(test.given, ":")
		want := &spec.Config{Hostname: "one"}
		want.Kubernetes = &spec.Kubernetes{Registries: []spec.Registry{r}}
		shown, err := m.Change(t.Context(), by, "one", want)
		if refused := test.given != "" && test.kept == ""; refused {
			if !api.Invalid.In(err) {
				t.Errorf("%s: got %v", test.given, err)
			}
			continue
		}
		if err != nil || shown.Kubernetes.Registries[0].Password != "" {
			t.Fatalf("%s: shows %+v, %v", test.given, shown, err)
		}
		err = s.View(t.Context(), func(tx *store.Tx) error {
			r := store.Configs().Get(tx, "h1").Kubernetes.Registries[0]
			if got := strings.Trim(r.Username+":"+r.Password, ":"); got != test.kept {
				t.Errorf("%s: keeps %s, want %s", test.given, got, test.kept)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
