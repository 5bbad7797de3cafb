package enroll_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

func decoded[T any](t *testing.T, text string) *T {
	t.Helper()
	out := new(T)
	if err := json.Unmarshal([]byte(text), out); err != nil {
		t.Fatal(err)
	}
	return out
}

// networkDepot has a release that supports the section network.
type networkDepot struct{ depot }

func (d networkDepot) Release(ctx context.Context, digest images.Digest) (*api.Release, *images.Needs, error) {
	release, needs, err := d.depot.Release(ctx, digest)
	if err == nil {
		release.Declaration = images.Declare(nil)
	}
	return release, needs, err
}

// newConfiguredDesk returns a site whose controller has the given shared settings.
func newConfiguredDesk(t *testing.T, settings string) *desk {
	own := decoded[spec.Config](t, `{"schema": 1, "hostname": "c", `+settings+`,
		"interfaces": [{"mac": "52:54:00:00:00:99", "addresses": ["10.0.0.2/24"]}]}`)
	d := newDesk(t, func(c *enroll.Config) {
		configs := config.New(config.Config{Store: c.Store, Host: "c", Initial: own})
		c.Configure = configs.Admit
		c.Connect = configs.Connect
		c.Authorize = configs.Authorize
		c.Depot = networkDepot{}
	})
	_, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, &api.Host{Schema: 1, ID: "c", Name: "c", Personality: "controller", Phase: api.Approved})
		store.Configs().PutAs(tx, "c", own)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func withRole(role string) store.Actor { return store.Actor{Name: "operator/ann", Role: role} }

func TestApprovalCannotOpenFirewall(t *testing.T) {
	for link, admits := range map[string]string{
		`"dhcp4": true`:                 "",
		`"addresses": ["10.0.0.77/24"]`: "10.0.0.77/32",
		`"addresses": ["11.0.0.1/8"]`:   "11.0.0.",
	} {
		d := newConfiguredDesk(t, `"firewall": {"mode": "enforce"}`)
		_, h := d.enroll("", macA)
		approval := decoded[api.Approval](t, `{"personality": "worker", "name": "w",
			"hostNetwork": {"network": {"ethernets": {"eth0": {`+link+`}}}}}`)
		_, err := d.manager.Approve(t.Context(), withRole("operator"), h.ID, approval)
		if admits != "" {
			if !api.Denied.In(err) || !strings.Contains(err.Error(), admits) {
				t.Fatalf("%s: got %v, want a denial for %s", link, err, admits)
			}
			_, err = d.manager.Approve(t.Context(), withRole("admin"), h.ID, approval)
		}
		if err != nil {
			t.Errorf("%s: %v", link, err)
		}
	}
}

func TestReadmissionCannotOpenFirewall(t *testing.T) {
	for address, denied := range map[string]bool{"10.0.0.1/24": false, "10.0.0.1/8": true} {
		d := newConfiguredDesk(t, `"firewall": {"mode": "enforce"}`)
		_, err := d.adopt("1", macA, func(a *api.Adoption) {
			a.Config.Firewall = &spec.Firewall{Mode: spec.FirewallEnforce}
			a.Config.Interfaces = []spec.Interface{{MAC: macA, Addresses: []string{address}}}
		})
		if err == nil {
			_, err = d.manager.Approve(t.Context(), withRole("operator"), "w-1", &api.Approval{})
		}
		if api.Denied.In(err) != denied || !denied && err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestReadmittedHostGetsCredentialsBack(t *testing.T) {
	const kubernetes = `"kubernetes": {"siteRegistry": {},
		"registries": [{"name": "a.example", "username": "ann", "password": "secret"}]}`
	d := newConfiguredDesk(t, kubernetes)
	sent := api.Personality("witness").ConfigFor(decoded[spec.Config](t, `{"hostname": "w-1", `+kubernetes+`}`))
	if sent.Kubernetes.Registries[0].Password != "" {
		t.Fatal("the witness gets the password")
	}
	sent.Kubernetes.Registries = append([]spec.Registry{{Name: "own.example"}}, sent.Kubernetes.Registries...)
	_, err := d.adopt("1", macA, func(a *api.Adoption) {
		a.Personality = "witness"
		a.Config = *sent
	})
	if err == nil {
		_, err = d.manager.Approve(t.Context(), withRole("admin"), "w-1", &api.Approval{})
	}
	if err != nil {
		t.Fatal(err)
	}
	err = d.store.View(t.Context(), func(tx *store.Tx) error {
		if got := store.Configs().Get(tx, "1").Kubernetes.Registries; len(got) != 2 || got[1].Password != "secret" {
			t.Errorf("the host has the registries %+v", got)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
