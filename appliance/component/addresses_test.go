package component

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// clerk tells whoever asks which addresses they would get a certificate for.
type clerk struct{}

func (clerk) Name() string                                              { return "clerk" }
func (clerk) EnsureSecrets(Secrets, *api.Site, time.Time) (bool, error) { return false, nil }
func (clerk) Issue(_ Secrets, by Requester, _ *api.CredentialRequest, _ time.Time) (*api.Credentials, error) {
	var list []string
	for _, ip := range by.Addresses() {
		list = append(list, ip.String())
	}
	return &api.Credentials{Schema: 1, Address: strings.Join(list, " ")}, nil
}

// TestOnlyOwnAddresses has hosts report addresses that are not theirs, and ask for certificates.
func TestOnlyOwnAddresses(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	given := func(address string) *spec.Config {
		c := &spec.Config{Shared: spec.Shared{Components: spec.Components{Kubernetes: &spec.Kubernetes{}}}}
		if address != "" {
			c.Interfaces = []spec.Interface{{Addresses: []string{address}}}
		}
		return c
	}
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "edge", Controllers: []string{"https://10.77.0.2:7443"}})
		store.SiteRevisions().Put(tx, &spec.SiteRevision{
			Schema: 1, Revision: 1, Config: &spec.SiteConfig{Addresses: []string{"10.77.0.100/24"}},
		})
		for _, h := range []struct {
			id          string
			personality api.Personality
			config      *spec.Config
			says        string
		}{
			{"c0", "controller", given(""), "10.77.0.2"},
			{"w1", "worker", given(""), "10.77.0.11 10.78.0.11 10.77.0.2 10.77.0.12 10.77.0.13 10.77.0.100 " +
				"10.244.1.1 10.96.0.1 127.0.0.1 ::ffff:10.77.0.2"},
			{"w2", "worker", given(""), "10.77.0.12"},
			{"w3", "worker", given("10.77.0.13/24"), ""},
			{"w4", "worker", given(""), "10.77.0.11"}, // it had this lease before w1, or says so
			{"w5", "worker", given("10.77.0.15/24"), "10.77.0.15 10.79.0.15"},
		} {
			store.Hosts().Put(tx, &api.Host{
				ID: h.id, Name: h.id, Phase: api.InService, Personality: h.personality,
				HostStatus: api.HostStatus{Addresses: strings.Fields(h.says)},
			})
			store.Configs().PutAs(tx, h.id, h.config)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	m := New(Config{Store: s, Authorities: []Authority{clerk{}}})
	for who, want := range map[string]string{
		"c0 10.77.0.2":  "10.77.0.2",
		"w1 10.77.0.11": "10.77.0.11 10.78.0.11",
		"w2 10.77.0.12": "10.77.0.12",
		"w3 10.77.0.13": "10.77.0.13",
		"w5 10.77.0.15": "10.77.0.15 10.79.0.15",
	} {
		id, source, _ := strings.Cut(who, " ")
		out, err := m.Join(t.Context(), store.Actor{Name: "host/" + id, Source: source}, "clerk",
			&api.CredentialRequest{Schema: 1})
		if got := fmt.Sprint(out, err); err != nil || out.Address != want {
			t.Errorf("%s gets certificates for %s, want %s", who, got, want)
		}
	}
}

// TestAddresses lists each address once, whatever form it has.
func TestAddresses(t *testing.T) {
	by := Requester{Host: &api.Host{HostStatus: api.HostStatus{Addresses: []string{"10.0.0.2", "fd00::1", "not one"}}},
		Config: &spec.Config{Interfaces: []spec.Interface{{Addresses: []string{"10.0.0.2/24", "bad", "fd00:0::1/64"}},
			{Addresses: []string{"10.1.0.2/24"}}}}}
	var got []string
	for _, ip := range by.Addresses() {
		got = append(got, ip.String())
	}
	if !slices.Equal(got, []string{"10.0.0.2", "fd00::1", "10.1.0.2"}) {
		t.Errorf("got %q", got)
	}
}
