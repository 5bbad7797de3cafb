package host

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestNetworkTurns lets hosts confirm a change in a random order, as far as their turns allow.
func TestNetworkTurns(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	names := strings.Fields("c0 c1 c2 w0 w1 w2")
	_, err = s.Update(t.Context(), func(tx *store.Tx) error {
		for _, name := range names {
			h := &api.Host{Schema: 1, ID: name, Name: name, Phase: api.InService}
			h.LastSeen = tx.Now()
			h.Personality = map[byte]api.Personality{'c': "controller", 'w': "worker"}[name[0]]
			store.Hosts().Put(tx, h)
			store.Configs().PutAs(tx, name, &spec.Config{Schema: 1})
		}
		return nil
	})
	// Upper case starts a trial, and lower case confirms it.
	want := regexp.MustCompile(`^W0w0([Ww][12]){4}C0c0C2c2C1c1$`)
	for seed := uint64(0); seed < 20 && err == nil; seed++ {
		err = s.View(t.Context(), func(tx *store.Tx) error {
			order := new(networkTurns).hosts(tx, &spec.Config{}, "c1", tx.Now())
			random := rand.New(rand.NewPCG(seed, 1))
			events := ""
			for range 300 {
				h := store.Hosts().Get(tx, names[random.IntN(len(names))])
				if c := store.Configs().Get(tx, h.ID); h.NetworkTrial {
					h.NetworkTrial = false
					events += h.ID
				} else if h.Config != c.Revision && networkBlocker(tx, order, h, c) == "" {
					h.NetworkTrial = true
					h.Config = c.Revision
					events += strings.ToUpper(h.ID)
				}
				store.Hosts().Put(tx, h)
			}
			if !want.MatchString(events) {
				t.Errorf("seed %d: %s", seed, events)
			}
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestOSDsChangeAddressesInTurn(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	order := []string{"a", "b", "c"}
	c := &spec.Config{Schema: 1, SubnetAddresses: map[string]string{"n": "10.0.0.2"}}
	c.Network = &spec.Network{Subnets: map[string]spec.Subnet{"n": {Roles: []string{"storage"}, CIDR: "10.0.0.0/24"}}}
	err = s.View(t.Context(), func(tx *store.Tx) error {
		for arrived, want := range []string{"a", "b", ""} {
			var h *api.Host
			for i, id := range order {
				store.Configs().PutAs(tx, id, c)
				h = &api.Host{Schema: 1, ID: id, Name: id, Phase: api.InService}
				h.Components = []api.Component{{Name: "ceph"}}
				h.Config = store.Configs().Get(tx, id).Revision
				if i < arrived {
					h.Bound = map[string]string{spec.RoleStorage: "10.0.0.2"}
				}
				store.Hosts().Put(tx, h)
			}
			if got := networkBlocker(tx, order, h, c); got != want {
				t.Errorf("c waits for %q, want %q", got, want)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
