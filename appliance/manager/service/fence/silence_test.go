package fence

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestDeadHostsEngageNoBrake(t *testing.T) {
	for guarded, wait := range map[bool]time.Duration{true: time.Minute, false: 11 * time.Minute} {
		w := newWorld(1)
		w.machines = w.machines[:4]
		w.packets = nil
		dead := w.machines[3]
		m := w.machines[1]
		dead.record.services = guarded
		m.record.bmc = true
		w.run(time.Second)
		dead.off = true
		w.run(wait)
		w.leader = -1
		w.cable(1, true, 0, 1)
		w.expect(t, "cleared", 9*time.Second, 12*time.Second, m.isCleared)
	}
}

// cutPower makes hosts boot after the given numbers of minutes. A negative one keeps its power.
func (w *world) cutPower(minutes ...int) {
	for n, m := range w.machines {
		m.record.bmc = true
		if minutes[n] >= 0 {
			m.off = true
			m.post = w.now + 30*time.Second + time.Duration(minutes[n])*time.Minute
		}
	}
}

func TestSlowBootIsNotInterrupted(t *testing.T) {
	for seed, minutes := range [][]int{{0, 5, 15, 0, 0}, {-1, 5, 15, 5, 5}, {-1, -1, 2, 3, 15}, nil} {
		w := newWorld(uint64(seed))
		if minutes == nil {
			minutes = w.random.Perm(16)[:5]
		}
		w.cutPower(minutes...)
		w.run(16 * time.Minute)
		for _, m := range w.machines {
			if m.powerOffs > 0 || len(m.record.guard.Fenced) > 0 {
				t.Errorf("%v: host %d has %d power-offs, and %+v", minutes, m.n, m.powerOffs, m.record.guard)
			}
		}
		if w.violation != nil || !w.isHealthy() || seed < 3 && w.proofs[api.ProofLease] == 0 {
			t.Errorf("%v: violation %v, healthy: %t, proofs %v", minutes, w.violation, w.isHealthy(), w.proofs)
		}
	}
}

func TestBootTimeEnds(t *testing.T) {
	w := newWorld(1)
	w.config = &spec.Fencing{Lease: new(false), BootTime: "7m"}
	w.run(time.Second)
	w.cutPower(0, 0, 0, 0, 60)
	w.expect(t, "cleared", 7*time.Minute, 8*time.Minute, w.machines[4].isCleared)
	w.expectAlarm(t, "fencing-held")
}

func TestSlowRestartIsNotInterrupted(t *testing.T) {
	w := newWorld(1)
	guarded := &w.machines[3].record
	idle := &w.machines[4].record
	guarded.Restart = &api.Restart{}
	idle.Restart = &api.Restart{}
	idle.Stop = &api.RestartImpact{}
	idle.services = false
	w.run(time.Second)
	w.cutPower(-1, -1, -1, 60, 60)
	w.haste = 5
	w.expect(t, "interrupted", 4*time.Minute-time.Second, 5*time.Minute, func() bool {
		return guarded.fence.IsProven() || idle.guard.Reset
	})
}

func TestToleratedSilence(t *testing.T) {
	for _, bmc := range []bool{false, true} {
		w := newWorld(1)
		m := w.machines[3]
		w.config = &spec.Fencing{Silence: "60s"}
		m.record.bmc = bmc
		w.cable(3, true, 0, 1)
		w.run(55 * time.Second)
		clear(w.cut)
		w.run(5 * time.Second)
		w.expectUndisturbed(t)
		w.cable(3, true, 0, 1)
		w.expect(t, "cleared", 59*time.Second, 62*time.Second, m.isCleared)
	}
}
