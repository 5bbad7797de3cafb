package component

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// slowVault is a vault whose accounts are bound once the site has a host.
type slowVault struct {
	vault
	asked chan bool // receives each answer of LacksAccount
}

func (v slowVault) LacksAccount(hosts []*api.Host, _ api.Account) bool {
	v.asked <- len(hosts) == 0
	return len(hosts) == 0
}

// TestAccessAwaitsAccount checks that an operator gets credentials only once a host has bound their account.
func TestAccessAwaitsAccount(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	update := func(change func(*store.Tx)) {
		if _, err := s.Update(t.Context(), func(tx *store.Tx) error { change(tx); return nil }); err != nil {
			t.Error(err)
		}
	}
	update(func(tx *store.Tx) {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "edge"})
		store.SetOperators(tx, map[images.Digest]string{"sha256:a": "ann admin"})
	})
	v := slowVault{vault{new(0)}, make(chan bool)}
	go func() {
		defer close(v.asked)
		m := New(Config{Store: s, Authorities: []Authority{v}})
		_, err := m.Access(t.Context(), store.Actor{Name: "operator/ann"}, Caller{Key: "sha256:a", Role: "admin"},
			"vault", &api.CredentialRequest{Schema: 1})
		if err != nil {
			t.Error(err)
		}
	}()
	lacks := <-v.asked
	update(func(tx *store.Tx) { store.Hosts().Put(tx, &api.Host{Schema: 1, ID: "h1", Name: "h1"}) })
	bound := false
	for stillLacks := range v.asked {
		bound = !stillLacks
	}
	if !lacks || !bound {
		t.Errorf("the account was lacking at first: %v; bound when Access returned: %v", lacks, bound)
	}
}
