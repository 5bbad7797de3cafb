package config

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// TestAdminOnly does not let an operator undo Pod Security, for the site or for one host.
func TestAdminOnly(t *testing.T) {
	enforced := spec.Components{Kubernetes: &spec.Kubernetes{PodSecurity: spec.Baseline}}
	o := newTown(t, map[string]*spec.Config{"c": {Components: enforced}})
	o.update(func(tx *store.Tx) {
		site := store.Sites().Get(tx, "site")
		site.Operators = map[images.Digest]string{"a": "ann admin", "b": "bob operator"}
		store.Sites().Put(tx, site)
	})
	bob := store.Actor{Name: "operator/bob"}
	for name, k := range map[string]*spec.Kubernetes{
		"privileged": {PodSecurity: spec.Privileged}, "unset": {}, "removed": nil,
		"issuer": {PodSecurity: spec.Baseline, OIDC: &spec.OIDC{Issuer: "https://login.example", Client: "c"}},
		"mirror": {PodSecurity: spec.Baseline, Registries: []spec.Registry{{Name: "*", Mirrors: []string{"m.test"}}}},
	} {
		site := &spec.SiteConfig{Components: spec.Components{Kubernetes: k}}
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
	}
	site := &spec.SiteConfig{Components: spec.Components{Kubernetes: k}}
	if _, err := o.ChangeSite(t.Context(), bob, site); err != nil {
		t.Errorf("the password of a registry: %v", err)
	}
	if _, err := o.change(func(c *spec.SiteConfig) { c.Kubernetes.PodSecurity = spec.Privileged }); err != nil {
		t.Errorf("as an admin: %v", err)
	}
}
