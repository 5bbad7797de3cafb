package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// TestAdminOnly does not let an operator undo Pod Security, for the site or for one host.
func TestAdminOnly(t *testing.T) {
	enforced := spec.Components{Kubernetes: &spec.Kubernetes{PodSecurity: spec.Baseline}}
	o := newTown(t, map[string]*spec.Config{"c": {Shared: spec.Shared{Components: enforced}}})
	o.update(func(tx *store.Tx) {
		site := store.Sites().Get(tx, "site")
		site.Operators = map[images.Digest]string{"a": "ann admin", "b": "bob operator"}
		store.Sites().Put(tx, site)
	})
	bob := store.Actor{Name: "operator/bob", Role: "operator"}
	for name, k := range map[string]*spec.Kubernetes{
		"privileged": {PodSecurity: spec.Privileged}, "unset": {}, "removed": nil,
		"issuer": {PodSecurity: spec.Baseline, OIDC: &spec.OIDC{Issuer: "https://login.example", Client: "c"}},
		"mirror": {PodSecurity: spec.Baseline, Registries: []spec.Registry{{Name: "*", Mirrors: []string{"m.test"}}}},
		"tokens in the journal": {
			PodSecurity: spec.Baseline, Audit: &spec.ClusterAudit{Rules: []spec.AuditRule{{Level: "RequestResponse"}}},
		},
	} {
		site := &spec.SiteConfig{Shared: spec.Shared{Components: spec.Components{Kubernetes: k}}}
		if _, err := o.ChangeSite(t.Context(), bob, site); !api.Denied.In(err) {
			t.Errorf("%s, for the site: %v", name, err)
		}
		host := *o.has("c")
		host.Kubernetes = k
		if _, err := o.Change(t.Context(), bob, "c", &host); !api.Denied.In(err) {
			t.Errorf("%s, for a host: %v", name, err)
		}
	}
	k := &spec.Kubernetes{
		PodSecurity: spec.Baseline, Registries: []spec.Registry{{Name: "r.example", Username: "u", Password: "p"}},
		Audit: &spec.ClusterAudit{Rules: []spec.AuditRule{{Level: "Metadata"}}},
	}
	site := &spec.SiteConfig{Shared: spec.Shared{Components: spec.Components{Kubernetes: k}}}
	if _, err := o.ChangeSite(t.Context(), bob, site); err != nil {
		t.Errorf("the password of a registry: %v", err)
	}
	if _, err := o.change(func(c *spec.SiteConfig) { c.Kubernetes.PodSecurity = spec.Privileged }); err != nil {
		t.Errorf("as an admin: %v", err)
	}
}

// TestAdminOnlyOnHost does not let an operator drop a controller's own level by removing Kubernetes from the site.
func TestAdminOnlyOnHost(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {
		Shared: spec.Shared{Components: spec.Components{Kubernetes: &spec.Kubernetes{}}},
	}})
	o.update(func(tx *store.Tx) {
		store.SetOperators(tx, map[images.Digest]string{"a": "ann admin", "b": "bob operator"})
	})
	if _, err := o.change(func(c *spec.SiteConfig) { c.NTP = servers("time.example") }); err != nil {
		t.Fatal(err)
	}
	enforced := o.changed("c", func(c *spec.Config) { c.Kubernetes.PodSecurity = spec.Baseline })
	if _, err := o.Change(t.Context(), ann, "c", enforced); err != nil {
		t.Fatal(err)
	}
	bob := store.Actor{Name: "operator/bob", Role: "operator"}
	if _, err := o.ChangeSite(t.Context(), bob, &spec.SiteConfig{}); !api.Denied.In(err) {
		t.Errorf("got %v", err)
	}
}

// TestImageFromFile does not let an operator publish a file of the controller as an image.
func TestImageFromFile(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	o.update(func(tx *store.Tx) {
		store.SetOperators(tx, map[images.Digest]string{"a": "ann admin", "b": "bob operator"})
	})
	for n, step := range []struct {
		by, url string
		denied  bool
	}{
		{"bob", "file:///srv/a", true}, {"bob", "https://images.example/a", false}, {"ann", "file:///srv/a", false},
		{"bob", "file:///srv/a", false}, {"bob", "FILE:/srv/b", true},
	} {
		site := &spec.SiteConfig{}
		text := fmt.Sprintf(`{"openstack": {"images": {"a": {"url": %q, "sha256": "%064d"}}}}`, step.url, n)
		if err := json.Unmarshal([]byte(text), site); err != nil {
			t.Fatal(err)
		}
		role := map[string]string{"ann": "admin", "bob": "operator"}[step.by]
		_, err := o.ChangeSite(t.Context(), store.Actor{Name: "operator/" + step.by, Role: role}, site)
		if api.Denied.In(err) != step.denied || !step.denied && err != nil {
			t.Errorf("%+v: %v", step, err)
		}
	}
}

var operator = store.Actor{Name: "operator/bob", Role: "operator"}

// patchSite applies a file to the site configuration.
func (o *town) patchSite(by store.Actor, file string) error {
	o.t.Helper()
	want, err := o.ShowSite(o.t.Context(), 0)
	if err == nil {
		want = clone(want) // it shares its sections with the store's cache
		err = json.Unmarshal([]byte(file), want)
	}
	if err != nil {
		o.t.Fatal(err)
	}
	_, err = o.ChangeSite(o.t.Context(), by, want)
	return err
}

func TestKeysAndBackupsNeedAdmin(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	for _, file := range []string{
		`{"authorizedKeys": ["` + annKey + `"]}`, `{"authorizedKeys": null}`,
		`{"backup": {"directory": "/var/lib/roost/control/a"}}`, `{"backup": null}`,
	} {
		if err := o.patchSite(operator, file); !api.Denied.In(err) {
			t.Errorf("%s, as an operator: %v", file, err)
		}
		if err := o.patchSite(ann, file); err != nil {
			t.Fatalf("%s, as an admin: %v", file, err)
		}
	}
	own := o.changed("c", func(c *spec.Config) { c.AuthorizedKeys = []string{annKey} })
	if _, err := o.Change(t.Context(), operator, "c", own); !api.Denied.In(err) {
		t.Errorf("a key for one host: %v", err)
	}
}

func TestRestoreKeepsKeysRemoved(t *testing.T) {
	for _, by := range []store.Actor{operator, ann} {
		o := newTown(t, map[string]*spec.Config{"c": {}})
		earlier, _ := o.change(func(c *spec.SiteConfig) {
			c.AuthorizedKeys = []string{annKey}
			c.DNS = servers("10.0.0.1")
		})
		if err := o.patchSite(ann, `{"authorizedKeys": null, "dns": null}`); err != nil {
			t.Fatal(err)
		}
		plan, err := o.PlanRestore(t.Context(), earlier.Revision)
		if err != nil || !strings.Contains(fmt.Sprint(plan.Warnings), "SSH key that was removed") {
			t.Errorf("the plan is %+v, %v", plan, err)
		}
		site, err := o.Restore(t.Context(), by, earlier.Revision)
		if err != nil || site.AuthorizedKeys != nil || !slices.Equal(site.DNS, earlier.DNS) {
			t.Errorf("%s restored the site to %+v, %v", by.Role, site, err)
		}

		own, err := o.Change(t.Context(), ann, "c", o.changed("c", func(c *spec.Config) {
			c.AuthorizedKeys = []string{annKey}
			c.NTP = servers("time.example")
		}))
		if err == nil {
			_, err = o.Follow(t.Context(), ann, "c", servers("all"))
		}
		if err != nil {
			t.Fatal(err)
		}
		host, err := o.RestoreHost(t.Context(), by, "c", own.Revision, true)
		if err != nil || host.AuthorizedKeys != nil || !slices.Equal(host.NTP, own.NTP) {
			t.Errorf("%s restored the host to %+v, %v", by.Role, host, err)
		}
	}
}

// TestFirewallByEffect changes the settings from which the firewall takes its sources.
func TestFirewallByEffect(t *testing.T) {
	o := filteredTown(t, &spec.Firewall{Mode: spec.FirewallEnforce})
	for _, step := range []struct{ file, admits string }{
		{`{"dns": ["10.0.0.1"]}`, ""},
		{`{"services": {"none": {"addresses": ["198.51.100.7/24"]}}}`, "198.51.100.7/32"},
		{`{"addresses": ["10.77.0.100/24"]}`, "10.77.0.100/32"},
		{`{"ceph": {"copies": 1, "disks": [{"path": "/dev/disk/by-id/a"}]}}`, ""},
		{`{"ceph": {"network": "10.77.0.0/25"}}`, ""},
		{`{"ceph": {"network": "10.0.0.0/8"}}`, "10.0.0.0/8"},
		{`{"kubernetes": {"pods": "172.20.0.0/16"}}`, "172.20.0.0/16"},
		{`{"kubernetes": null, "ceph": null, "addresses": null}`, ""},
	} {
		err := o.patchSite(operator, step.file)
		if step.admits != "" {
			if !api.Denied.In(err) || !strings.Contains(err.Error(), step.admits) {
				t.Errorf("%s: %v, want a denial for %s", step.file, err, step.admits)
			}
			err = o.patchSite(ann, step.file)
		}
		if err != nil {
			t.Fatalf("%s: %v", step.file, err)
		}
	}

	// A host without a firewall adds its addresses to that of the controller.
	o.update(func(tx *store.Tx) { o.admit(tx, "w", &spec.Config{}) })
	own := o.changed("w", func(c *spec.Config) {
		c.Revision = 0
		c.Interfaces = []spec.Interface{{MAC: "52:54:00:00:00:02", Addresses: servers("203.0.113.5/24")}}
	})
	if _, err := o.Change(t.Context(), operator, "w", own); !api.Denied.In(err) {
		t.Errorf("an address of another host: %v", err)
	}
	if err := filteredTown(t, nil).patchSite(operator, `{"addresses": ["10.77.0.100/24"]}`); err != nil {
		t.Errorf("without a firewall: %v", err)
	}
}

// TestGuessedSecrets expects the same responses to a right and a wrong guess, unless the caller may set the secret.
func TestGuessedSecrets(t *testing.T) {
	for _, test := range []struct {
		fields string
		maySet []string
	}{
		{`"proxy": {"url": "http://p.example", "username": "u", "password": %q}`, servers("admin")},
		{`"backup": {"smb": {"server": "nas", "share": "s", "username": "u", "password": %q}}`, servers("admin")},
		{
			`"kubernetes": {"registries": [{"name": "r.example", "username": "u", "password": %q}]}`,
			servers("admin operator"),
		},
	} {
		o := newTown(t, map[string]*spec.Config{"c": {}})
		if _, err := o.ChangeSite(t.Context(), ann, siteWith(t, fmt.Sprintf(test.fields, "right"))); err != nil {
			t.Fatal(err)
		}
		for _, role := range servers("reader operator admin") {
			by := store.Actor{Name: "operator/x", Role: role}
			maySet := slices.Contains(test.maySet, role)
			respond := func(guess string) string {
				want := siteWith(t, fmt.Sprintf(test.fields, guess))
				if err := CheckSecrets(by, want); api.Denied.In(err) == maySet {
					t.Errorf("%s sets %s: %v", role, test.fields, err)
				}
				want, err := ScrambleSecrets(by, want)
				if err != nil {
					t.Fatal(err)
				}
				return fmt.Sprint(o.PlanSite(t.Context(), want))
			}
			if right, wrong := respond("right"), respond("wrong"); (right != wrong) != maySet {
				t.Errorf("%s plans %s:\n%s\n%s", role, test.fields, right, wrong)
			}
		}
	}
}
