package reroute

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"roost/appliance/api/poll"
	"roost/appliance/spec"
)

func TestAddresses(t *testing.T) {
	subnets := func(second string) string {
		return `{"subnetAddresses": {"a": "10.2.0.2", "m": "10.1.0.2"}, "network": {"ethernets": {"x": {}, "y": {}},
			"subnets": {"m": {"roles": ["management"], "link": "x", "cidr": "10.1.0.0/24"},
			"a": {"cidr": "10.2.0.0/24", ` + second + `}}}}`
	}
	interfaces := func(first string) string { return `{"interfaces": [` + first + `{"addresses": ["10.2.0.2/24"]}]}` }
	for text, redundant := range map[string]bool{
		subnets(`"link": "y", "roles": ["storage"]`):      true,
		subnets(`"link": "x", "vlan": 7`):                 true,
		subnets(`"link": "x"`):                            false,
		subnets(`"link": "y", "roles": ["external"]`):     false,
		subnets(`"link": "y", "roles": ["provisioning"]`): false,
		interfaces(`{"addresses": ["10.1.0.2/24"]},`):     true,
		interfaces(`{"addresses": ["10.2.0.3/24"]},`):     false,
		interfaces(`{"addresses": ["fd00::2/64"]},`):      false,
		interfaces(`{"dhcp": true},`):                     false,
		interfaces(``):                                    false,
		`null`:                                            false,
	} {
		var c *spec.Config
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			t.Fatal(err)
		}
		got := addressesOf(c)
		if len(got.Alternatives) > 0 != redundant || redundant && fmt.Sprint(got) != "{10.1.0.2 [10.2.0.2/24]}" {
			t.Errorf("%s: %v", text, got)
		}
	}
}

// TestChoice fails and repairs three networks at random, for random times.
func TestChoice(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	a := path{to: netip.MustParseAddr("10.2.0.2")}
	b := path{to: netip.MustParseAddr("10.3.0.2")}
	var c choice
	for range 5000 {
		direct := random.IntN(2) == 0
		working := [][]path{nil, {a}, {b}, {a, b}}[random.IntN(4)]
		for n := range 1 + random.IntN(2*holdRounds) {
			before := c
			c = c.next(direct, working)
			works := slices.Contains(working, c.via) || direct && !c.rerouted()
			needed := before.needless == 0 && slices.Contains(working, before.via)
			for fault, found := range map[string]bool{
				"a working network is unused": n+1 >= failRounds && !works && (direct || len(working) > 0),
				"it does not return":          n+1 >= holdRounds && direct && c.rerouted(),
				"one lost ping reroutes":      before.missed == 0 && !before.rerouted() && c.rerouted(),
				"it flaps":                    needed && c.via != before.via,
			} {
				if found {
					t.Fatalf("%s: %+v became %+v with %v and %v", fault, before, c, direct, working)
				}
			}
		}
	}
}

// TestLost has a character for each round: both networks answer (b), only the second (s), or none (-).
func TestLost(t *testing.T) {
	for rounds, want := range map[string]bool{"ssssss": true, "-s": false, "-s------": false, "ssssbssss": false} {
		var c choice
		for _, r := range rounds {
			working := []path{{to: netip.MustParseAddr("10.2.0.2")}}
			if r == '-' {
				working = nil
			}
			c = c.next(r == 'b', working)
		}
		if !c.rerouted() || c.lost() != want {
			t.Errorf("%s: %+v", rounds, c)
		}
	}
}

func TestBetterConnected(t *testing.T) {
	now := time.Now()
	cutOff := Status{Rerouted: true}
	partly := Status{Direct: true, Rerouted: true}
	for name, c := range map[string]struct {
		own, other Status
		age        time.Duration
		want       int
	}{
		"own cable":    {cutOff, partly, 0, 1},
		"third cable":  {partly, partly, 0, 0},
		"switch":       {cutOff, cutOff, 0, 0},
		"stale status": {cutOff, partly, time.Minute, 0},
		"on trial":     {Status{}, partly, 0, 0},
	} {
		got := betterConnected("a", map[string]poll.Received[Status]{
			"a": {At: now, Status: c.own}, "b": {At: now.Add(-c.age), Status: c.other},
		}, now)
		if len(got) != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
