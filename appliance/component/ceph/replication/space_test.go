package replication_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
)

// TestRecoveryFits fails random disks of three hosts, each of which has one replica of all data.
func TestRecoveryFits(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := &cephtest.World{}
		w.Maps.Rules = []client.Rule{{ID: 1, Name: "roost-1-per-host"}}
		for _, host := range []string{"a", "b", "c"} {
			w.AddOSDs(host, "10.77.0.3", 1+random.IntN(4))
		}
		for i := range w.OSDs {
			w.OSDs[i].Up = min(random.IntN(4), 1)
			w.SetWeight(i, (1+random.IntN(3))*cephtest.Weight)
		}
		c := &client.Status{OSDMap: client.OSDMap{OSDs: w.OSDs, Pools: []client.Pool{{Rule: 1, Size: 3}}},
			Crush: w.Crush()}
		c.Placement.Data = 4 * cephtest.TiB * random.Float64()
		held, _ := replication.Unrecoverable(plan.Plan{}, c)
		out := slices.DeleteFunc(c.Placed(),
			func(o client.PlacedOSD) bool { return o.Up == 1 || client.ContainsOSD(held, o) })
		for _, h := range replication.AllHosts(c, out...) {
			if h.OSDs < len(c.OSDsOn(h.Name)) && c.Placement.Data >= replication.MaxFill*float64(h.Capacity) {
				t.Errorf("seed %d: host %s is overfilled without %v", seed, h.Name, client.IDs(out))
			}
		}
		if len(held) > 0 && c.Placement.Data < replication.MaxFill*cephtest.TiB {
			t.Errorf("seed %d: %v stay in although any disk has room", seed, client.IDs(held))
		}
	}
}
