package config

import (
	"encoding/json"
	"fmt"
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
