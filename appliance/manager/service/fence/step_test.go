package fence

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/scenario"
)

// expect runs the simulation until done, which must take between two times of its clock.
func (w *world) expect(t *testing.T, what string, least, most time.Duration, done func() bool) {
	t.Helper()
	if took := w.until(done); took < least || took > most || w.violation != nil {
		t.Fatalf("%s after %v, want %v to %v; violation: %v", what, took, least, most, w.violation)
	}
}

func (w *world) expectAlarm(t *testing.T, kind string) {
	t.Helper()
	c, raised := w.alarms[kind]
	if !raised {
		t.Fatalf("no alarm %s among %v", kind, w.alarms)
	}
	scenario.SawAlarm(t, c.Kind)
}

func (w *world) expectUndisturbed(t *testing.T) {
	t.Helper()
	for _, m := range w.machines {
		if m.boots != 1 || len(w.proofs) > 0 {
			t.Fatalf("host %d is in boot %d after the proofs %v", m.n, m.boots, w.proofs)
		}
	}
}

func (m *machine) isCleared() bool { return m.record.fence.IsCleared() }

func TestFenceByLease(t *testing.T) {
	for victim := range 4 { // the active controller, the other voters, a worker
		w := newWorld(1)
		m := w.machines[victim]
		m.record.bmc = true
		m.bmcBroken = true
		w.cable(victim, true, 0, 1)
		w.expect(t, "silent", time.Second, 3*time.Second, func() bool { return m.record.guard.Silent })
		w.expect(t, "cleared", 21*time.Second, 24*time.Second, m.isCleared)
		w.expectAlarm(t, "host-fenced")
		if armed := w.machines[4].record.guard.IsArmed(); armed != (victim == 3) {
			t.Errorf("after the loss of host %d, another one is armed: %t", victim, armed)
		}
		clear(w.cut)
		w.expect(t, "back", 0, 5*time.Second, w.isHealthy)
		if m.boots != 2 || m.record.guard.Probation.IsZero() {
			t.Errorf("it returned in boot %d with %+v", m.boots, m.record.guard)
		}
	}
}

func TestFenceByPowerSurvivesFailovers(t *testing.T) {
	for _, state := range []api.State{api.FenceSuspect, api.FenceProving, api.FenceProven, api.FenceCleared} {
		w := newWorld(1)
		m := w.machines[3]
		m.record.bmc = true
		w.cable(3, true, 0, 1)
		w.expect(t, string(state), 0, 11*time.Second, func() bool {
			return m.record.fence != nil && m.record.fence.State == state
		})
		w.leader = -1
		w.expect(t, "powered on", 0, 11*time.Second, func() bool { return m.boots == 2 })
		w.run(time.Minute)
		if w.proofs[api.ProofPower] != 1 || m.boots != 2 {
			t.Errorf("failover in state %s: proofs %v, boot %d", state, w.proofs, m.boots)
		}
	}
}

// TestFenceByLeaseSurvivesFailovers includes the states that a fence by power does not reach.
func TestFenceByLeaseSurvivesFailovers(t *testing.T) {
	for _, state := range []api.State{
		api.FenceSuspect, api.FenceHeld, api.FenceProving, api.FenceProven, api.FenceCleared, api.FenceReturning,
	} {
		w := newWorld(1)
		m := w.machines[3]
		failovers := 0
		until := func(what string, done func() bool) {
			t.Helper()
			w.expect(t, string(state)+": "+what, 0, 2*time.Minute, func() bool {
				if failovers == 0 && m.record.fence != nil && m.record.fence.State == state {
					w.leader = -1
					failovers = 1
				}
				return done()
			})
		}
		w.cable(3, true, 0, 1)
		if state == api.FenceHeld {
			w.config = &spec.Fencing{Lease: new(false)}
			until("held", func() bool { return failovers > 0 })
			w.run(5 * time.Second)
			w.config = nil
		}
		until("cleared", m.isCleared)
		clear(w.cut)
		until("back", w.isHealthy)
		if failovers != 1 || w.proofs[api.ProofLease] != 1 || m.boots != 2 || len(m.record.guard.Fenced) != 1 {
			t.Errorf("%d failovers in state %s: proofs %v, boot %d", failovers, state, w.proofs, m.boots)
		}
	}
}

// TestPowerOnWithoutCeph has a Ceph cluster that needs the fenced host for its quorum.
func TestPowerOnWithoutCeph(t *testing.T) {
	w := newWorld(1)
	m := w.machines[3]
	m.record.bmc = true
	m.record.applied = false
	w.cable(3, true, 0, 1)
	w.expect(t, "powered off", 9*time.Second, 11*time.Second, func() bool { return m.off })
	clear(w.cut)
	w.expect(t, "powered on", 2*time.Minute, 3*time.Minute, func() bool { return !m.off || m.isCleared() })
	w.expect(t, "back", 0, 5*time.Second, w.isHealthy)
}

// TestBlockedHeartbeats has a host whose only sign of life is its daemon.
func TestBlockedHeartbeats(t *testing.T) {
	w := newWorld(1)
	m := w.machines[3]
	m.record.bmc = true
	m.filtered = true
	w.run(time.Minute)
	w.expectAlarm(t, "path-down")
	m.stalled = true
	w.run(30 * time.Second)
	m.stalled = false
	w.run(5 * time.Second)
	w.expectUndisturbed(t)
	w.cable(3, true, 0, 1)
	w.expect(t, "cleared", time.Minute, 80*time.Second, m.isCleared)
}

func TestOnePathSuffices(t *testing.T) {
	w := newWorld(1)
	w.cable(0, true, 0)
	w.run(time.Minute)
	w.expectAlarm(t, "path-down")
	w.expectUndisturbed(t)
	if !w.isHealthy() || len(w.alarms) != 1 {
		t.Errorf("healthy: %t, alarms: %v", w.isHealthy(), w.alarms)
	}
}

func TestSwitchFailureRestartsNothing(t *testing.T) {
	w := newWorld(1)
	for _, m := range w.machines {
		m.record.bmc = true
		w.cable(m.n, true, 0, 1)
	}
	w.expect(t, "frozen", 9*time.Second, 11*time.Second, func() bool { return w.machines[0].frozen })
	w.run(3 * time.Minute)
	clear(w.cut)
	w.cable(4, true, 0, 1) // the last port
	w.run(55 * time.Second)
	clear(w.cut)
	w.expect(t, "thawed", 0, 3*time.Second, w.isHealthy)
	w.expectUndisturbed(t)
	w.expectAlarm(t, "host-frozen")
}

func TestStormBrake(t *testing.T) {
	w := newWorld(1)
	for _, m := range w.machines[2:] {
		m.record.bmc = true
		w.cable(m.n, true, 0, 1)
	}
	w.run(3 * time.Minute)
	w.expectUndisturbed(t)
	w.expectAlarm(t, "fencing-held")
	clear(w.cut)
	w.cable(4, true, 0, 1)
	w.expect(t, "the last host is fenced", 69*time.Second, 75*time.Second, w.machines[4].isCleared)
}

func TestNetworkTrialIsNoFailure(t *testing.T) {
	w := newWorld(1)
	m := w.machines[3]
	m.record.bmc = true
	m.trial = true
	w.config = &spec.Fencing{BootTime: "5m"}
	w.expect(t, "excused", 0, time.Second, func() bool { return m.orders.Expected })
	w.cable(3, true, 0, 1)
	w.expect(t, "fenced", 5*time.Minute, 6*time.Minute, func() bool { return m.frozen || m.off })
}

func TestSiteShutdownIsNoFailure(t *testing.T) {
	w := newWorld(1)
	m := w.machines[3]
	m.record.bmc = true
	m.record.Restart = &api.Restart{Off: true, Site: true}
	m.off = true
	w.run(9 * time.Minute)
	if m.record.fence.IsProven() || !m.off {
		t.Errorf("a host that powered off at once has %+v", m.record.fence)
	}
}

func TestOperatorsProof(t *testing.T) {
	w := newWorld(1)
	m := w.machines[3]
	w.voters = w.voters[:1]
	w.run(5 * time.Second)
	w.expectAlarm(t, "fencing-unavailable")
	if err := w.site().checkSilent(&m.record); !api.Conflict.In(err) {
		t.Errorf("a live host: %v", err)
	}
	m.off = true
	w.run(time.Minute)
	if err := w.site().checkSilent(&m.record); err != nil || m.record.fence.State != api.FenceHeld {
		t.Fatalf("a dead host has %+v: %v", m.record.fence, err)
	}
	m.record.fence = w.site().confirmed(&m.record, "operator/anna")
	m.record.applied = false
	w.run(time.Minute)
	if m.isCleared() {
		t.Error("it is cleared before Ceph has blocklisted it")
	}
	m.record.applied = true
	w.expect(t, "cleared", 0, time.Second, m.isCleared)
}

func TestHostsThatAreLeftAlone(t *testing.T) {
	w := newWorld(1)
	busy := w.machines[3]
	idle := w.machines[4]
	w.config = &spec.Fencing{Lease: new(false), BootTime: "6m"}
	busy.record.Stop = &api.RestartImpact{Workloads: []string{"a VM"}}
	idle.record.Stop = &api.RestartImpact{}
	busy.record.bmc = true
	busy.record.services = false
	idle.record.bmc = true
	idle.record.services = false
	w.run(time.Second)
	w.cable(3, true, 0, 1)
	w.cable(4, true, 0, 1)
	w.expect(t, "reset", 5*time.Minute, 7*time.Minute, func() bool { return idle.record.guard.Reset })
	w.run(time.Second)
	w.expectUndisturbed(t)
	if busy.frozen || busy.record.guard.Reset || w.machines[0].record.guard.IsArmed() {
		t.Errorf("the busy host has %+v, another %+v", busy.record.guard, w.machines[0].record.guard)
	}
}

func TestUnstableWitnessDelaysArming(t *testing.T) {
	w := newWorld(1)
	witness := w.machines[2]
	witness.record.Personality = "witness"
	witness.record.services = false
	armed := func() bool { return w.machines[0].record.guard.IsArmed() }
	for _, c := range []struct{ up, least, most time.Duration }{
		{0, 0, 5 * time.Second},
		{time.Minute, stableTime, stableTime + 5*time.Second},
		{relapseTime, 0, 5 * time.Second},
	} {
		w.run(c.up)
		w.cable(witness.n, true, 0, 1)
		w.run(15 * time.Second)
		if armed() || w.machines[0].frozen {
			t.Fatal("a server is armed or frozen without the witness")
		}
		clear(w.cut)
		w.expect(t, "armed", c.least, c.most, armed)
	}
	w.expectUndisturbed(t)
}
