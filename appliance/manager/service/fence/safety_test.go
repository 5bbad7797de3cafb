package fence

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/guard"
)

// injectFault causes one random fault.
func (w *world) injectFault() {
	r := w.random
	switch m := w.machines[r.IntN(len(w.machines))]; r.IntN(10) {
	case 0:
		w.cable(m.n, r.IntN(2) == 0, 0, 1)
	case 1: // in one direction
		to := r.IntN(len(w.machines))
		w.cut[[3]int{m.n, to, 0}] = true
		w.cut[[3]int{m.n, to, 1}] = true
	case 2: // a host that the site cannot reach still reaches some voters
		for network := range 2 {
			other := r.IntN(len(w.machines))
			delete(w.cut, [3]int{m.n, other, network})
			delete(w.cut, [3]int{other, m.n, network})
		}
	case 3:
		w.loss = r.Float64() * 0.7
		w.delay = time.Duration(r.IntN(4000)) * time.Millisecond
	case 4:
		m.hangs = w.now + time.Duration(r.IntN(15000))*time.Millisecond
	case 5:
		m.startGuard(m.guard.Status)
	case 6:
		m.boot()
	case 7:
		w.leader = -1
	case 8:
		w.voters = nil
		for _, n := range slices.Sorted(slices.Values(r.Perm(len(w.machines))[:3])) {
			w.voters = append(w.voters, fmt.Sprint("h", n))
		}
	case 9:
		m.record.bmc = r.IntN(2) == 0
		m.bmcBroken = r.IntN(2) == 0
	}
}

// simulate isolates a host several times, with further faults meanwhile.
func simulate(seed uint64, cheat time.Duration) *world {
	w := newWorld(seed)
	w.haste = 3
	w.cheat = cheat
	for range 4 {
		victim := w.machines[w.random.IntN(len(w.machines))]
		victim.stuck = w.random.IntN(2) == 0
		w.cable(victim.n, true, 0, 1)
		for range 4 {
			w.run(time.Duration(w.random.IntN(20000)) * time.Millisecond)
			if w.random.IntN(3) > 0 {
				w.injectFault()
			}
		}
		clear(w.cut)
		w.loss = 0
		w.delay = 0
		w.run(25 * time.Second)
	}
	return w
}

const seeds = 16

func TestNoWorkAfterProof(t *testing.T) {
	leases := 0
	for seed := range uint64(seeds) {
		w := simulate(seed, 0)
		leases += w.proofs[api.ProofLease]
		if w.violation != nil {
			t.Errorf("seed %d: %v", seed, w.violation)
		}
		for _, m := range w.machines {
			if m.off && m.bmcBroken || m.stuck {
				m.boot()
			}
		}
		w.until(w.isHealthy)
		if !w.isHealthy() {
			t.Errorf("seed %d: the site does not recover", seed)
		}
	}
	if leases < seeds {
		t.Errorf("only %d leases expired, which shows too little", leases)
	}
}

// TestNoFenceWhileOnePathWorks cuts one of the two networks between each pair of hosts, at random and in either
// direction, while the active controller changes.
func TestNoFenceWhileOnePathWorks(t *testing.T) {
	for seed := range uint64(4) {
		w := newWorld(seed)
		for range 8 {
			clear(w.cut)
			for a := range w.machines {
				for b := range a {
					network := w.random.IntN(2)
					w.cut[[3]int{a, b, network}] = w.random.IntN(4) > 0
					w.cut[[3]int{b, a, network}] = w.random.IntN(4) > 0
				}
			}
			if w.random.IntN(2) == 0 {
				w.leader = -1
			}
			for range w.random.IntN(300) {
				w.run(simulationStep)
				if !w.isHealthy() {
					t.Fatalf("seed %d: at %v, a host is frozen, fenced or disarmed: %v", seed, w.now, w.alarms)
				}
			}
		}
	}
}

func (w *world) isHealthy() bool {
	return !slices.ContainsFunc(w.machines, func(m *machine) bool {
		return m.off || m.frozen || m.record.fence != nil || !m.record.guard.IsArmed()
	})
}

func TestUnsafeWithoutMargin(t *testing.T) {
	const watchdog = 10 * time.Second
	for seed := range uint64(seeds) {
		if simulate(seed, guard.RevocationTime(watchdog)-guard.LeaseTime-watchdog).violation != nil {
			return
		}
	}
	t.Error("the simulation finds no violation without the margin, so it proves nothing")
}
