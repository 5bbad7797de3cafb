package quorum

import (
	"math/rand/v2"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestMembersMoveInTurn lets three members request, stop and start in random order.
func TestMembersMoveInTurn(t *testing.T) {
	configured := func(host string) string { return "10.1.0." + host }
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var votes []*api.Member
		var members []store.Member
		for _, host := range []string{"1", "2", "3"} {
			_, peer := urlsAt("10.0.0." + host)
			votes = append(votes, &api.Member{Host: host, Peer: peer})
			members = append(members, store.Member{Name: host, URL: peer, Reachable: true, IsLeader: host == "2"})
		}
		var moved []string
		for range 200 {
			i := random.IntN(3)
			switch v, m := votes[i], &members[i]; {
			case !m.Reachable:
				m.Reachable = true
				m.URL = v.Peer
				moved = append(moved, m.Name)
			case m.URL != v.Peer:
				if slices.ContainsFunc(members, func(m store.Member) bool { return !m.Reachable }) {
					t.Fatalf("seed %d: a second member stops: %v", seed, members)
				}
				m.Reachable = false
			case mayMove(v.Host, votes, members, configured):
				_, v.Peer = urlsAt(configured(v.Host))
			}
		}
		if len(moved) != 3 || moved[2] != "2" {
			t.Fatalf("seed %d: moved %v; want all, and the leader last", seed, moved)
		}
		members[0].Reachable = false
		if mayMove("3", votes, members, configured) {
			t.Fatal("a member may restart while another is down")
		}
	}
}

func TestCancelMove(t *testing.T) {
	members := []store.Member{{Name: "a", URL: "https://10.0.0.1:7444"}}
	for configured, want := range map[string]string{"": "10.1.0.1", "10.1.0.1": "10.1.0.1", "10.0.0.1": "10.0.0.1"} {
		v := &api.Member{Host: "a", Peer: "https://10.1.0.1:7444"}
		cancelMove(v, configured, members)
		if v.Address() != want {
			t.Errorf("with the address %q, the member is at %s", configured, v.Peer)
		}
	}
}
