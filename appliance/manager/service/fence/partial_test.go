package fence

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

var parts = []api.HostPart{api.PartDaemon, api.PartDisk, api.PartStorage}

// newCephWorld returns a site whose voters have monitors, and whose workloads have volumes. Its clock is fast.
func newCephWorld(seed uint64, bmc bool) *world {
	w := newWorld(seed)
	w.monitors = api.Instances{{Host: "h0"}, {Host: "h1"}, {Host: "h2"}}
	w.haste = 3
	for _, m := range w.machines {
		m.record.volumes = true
		m.record.bmc = bmc
	}
	w.run(time.Second)
	return w
}

func (m *machine) fail(part api.HostPart, failed bool) {
	switch part {
	case api.PartDaemon:
		m.stalled = failed
	case api.PartDisk:
		m.diskFailed = failed
	case api.PartStorage:
		m.w.cable(m.n, failed, 1)
	}
}

func (w *world) force(m *machine) error {
	err := w.site().checkForce(&m.record)
	if err == nil {
		m.record.fence = w.site().forced(&m.record, "operator/anna")
	}
	return err
}

// expectOnly checks that no host but one has restarted or frozen.
func (w *world) expectOnly(t *testing.T, victim *machine) {
	t.Helper()
	for _, m := range w.machines {
		if m != victim && (m.boots != 1 || m.powerOffs > 0 || m.guard.Status.Freezes > 0) {
			t.Fatalf("host %d was disturbed: %v", m.n, w.alarms)
		}
	}
}

func TestPartialFailure(t *testing.T) {
	for _, part := range parts {
		for n := range 4 {
			victim := n / 2 * 3 // the active controller or a worker
			bmc := n%2 == 0
			t.Run(fmt.Sprint(part, "/", victim, bmc), func(t *testing.T) {
				w := newCephWorld(1, bmc)
				m := w.machines[victim]
				w.haste = 1
				w.leader = -1
				m.fail(part, true)
				w.expect(t, "cleared", 2*time.Minute, 200*time.Second, m.isCleared)
				w.expectAlarm(t, "host-impaired")
				if w.leader == victim || !strings.Contains(m.record.fence.Reason, part.Failure()) {
					t.Errorf("host %d is active, and the fence is %+v", w.leader, m.record.fence)
				}
				w.expect(t, "restarted", 0, 3*time.Minute, func() bool { return m.boots == 2 })
				if part == api.PartStorage {
					m.record.volumes = false
					w.expect(t, "locked", 0, time.Minute, func() bool { return m.locked })
				}
				m.fail(part, false)
				w.expect(t, "back", 0, 5*time.Second, w.isHealthy)
				w.expectOnly(t, m)
			})
		}
	}
}

// TestCommonFailureFencesNothing fails the same part of two hosts or all, which notice it and recover in turn.
func TestCommonFailureFencesNothing(t *testing.T) {
	for seed := range uint64(6) {
		w := newCephWorld(seed, true)
		victims := w.random.Perm(5)[:2+seed%2*3]
		for _, failed := range []bool{true, false} {
			for _, n := range victims {
				w.machines[n].fail(parts[seed%3], failed)
				w.run(time.Duration(w.random.IntN(20)) * time.Second)
			}
			w.run(time.Minute)
		}
		w.expectOnly(t, nil)
	}
}

func TestPartialFailuresThatAreLeftAlone(t *testing.T) {
	for reason, prepare := range map[string]func(*world, *machine){
		"none of its workloads": func(_ *world, m *machine) { m.record.volumes = false },
		"fencing.partial":       func(w *world, _ *machine) { w.config = &spec.Fencing{Partial: new(false)} },
		"changing its network":  func(_ *world, m *machine) { m.trial = true },
		"too few other voters": func(w *world, m *machine) {
			m.diskFailed = true
			w.machines[2].off = true
			w.machines[2].bmcBroken = true
		},
	} {
		w := newCephWorld(1, true)
		w.machines[1].fail(api.PartStorage, true)
		prepare(w, w.machines[1])
		w.run(90 * time.Second)
		w.expectOnly(t, nil)
		if !strings.Contains(w.alarms["host-impaired"].Text, reason) {
			t.Errorf("the alarm is %q, want %q in it", w.alarms["host-impaired"].Text, reason)
		}
	}
}

// TestPartialFailuresAreSafe mixes partial failures with repairs, orders and failovers. Odd seeds add all other faults;
// without those, only a host that has failed may lose its power, and never the active controller.
func TestPartialFailuresAreSafe(t *testing.T) {
	proofs := map[api.Proof]int{}
	for seed := range uint64(seeds / 2) {
		w := newCephWorld(seed, seed%4 == 0)
		for range 4 {
			m := w.machines[w.random.IntN(5)]
			part := parts[w.random.IntN(3)]
			m.fail(part, true)
			m.stuck = w.random.IntN(4) == 0
			for range 3 {
				w.run(time.Duration(w.random.IntN(45)) * time.Second)
				switch n := w.random.IntN(6); {
				case n == 0:
					_ = w.force(m) // it may be refused
				case n == 1:
					w.leader = -1
				case n < 4 && seed%2 == 1:
					w.injectFault()
				}
			}
			m.fail(part, false)
			clear(w.cut)
			w.loss = 0
			w.delay = 0
			w.run(30 * time.Second)
			m.powerOffs = 0
			if seed%2 == 0 && slices.ContainsFunc(w.machines, func(m *machine) bool { return m.powerOffs > 0 }) {
				t.Errorf("seed %d: a healthy host was powered off", seed)
			}
		}
		if w.violation != nil {
			t.Errorf("seed %d: %v", seed, w.violation)
		}
		for proof, n := range w.proofs {
			proofs[proof] += n
		}
	}
	if proofs[api.ProofLease] < seeds/4 || proofs[api.ProofPower] < seeds/4 {
		t.Errorf("the proofs %v show too little", proofs)
	}
}

func TestForcedFence(t *testing.T) {
	w := newWorld(1)
	must(t, w.force(w.machines[1]))
	for n, why := range map[int]string{0: "active controller", 2: "too few other voters"} {
		if err := w.force(w.machines[n]); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("host %d: got %v, want %q", n, err, why)
		}
	}
	w.leader = -1
	w.expect(t, "proven", 24*time.Second, 27*time.Second, func() bool { return len(w.proofs) > 0 })
	w.expect(t, "back", 0, 5*time.Second, w.isHealthy)

	m := w.machines[3]
	w.config = &spec.Fencing{Lease: new(false)}
	w.run(time.Second)
	if w.force(m) == nil {
		t.Error("an order is accepted although no proof is possible")
	}
	m.record.bmc = true
	m.bmcBroken = true
	must(t, w.force(m))
	w.expect(t, "expired", forceTimeout, forceTimeout+time.Second, func() bool { return m.record.fence == nil })
	w.expectOnly(t, w.machines[1])
}
