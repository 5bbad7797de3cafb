package fence

import (
	"strings"
	"testing"
	"time"
)

// withOneVoter returns a site of some hosts, in which only the BMC of host 1 can give a proof.
func withOneVoter(hosts int) *world {
	w := newWorld(1)
	w.voters = w.voters[:1]
	w.run(5 * time.Second)
	w.machines = w.machines[:hosts]
	w.packets = nil
	w.machines[1].record.bmc = true
	w.run(time.Second)
	return w
}

// TestLostLinkOfControllerIsNoPartialFailure leaves the heartbeats a second network, which requests do not use.
func TestLostLinkOfControllerIsNoPartialFailure(t *testing.T) {
	w := withOneVoter(2)
	m := w.machines[1]
	w.cable(0, true, 0)
	w.unlinked = true
	m.stalled = true
	w.run(5 * time.Minute)
	w.expectUndisturbed(t)
	if !strings.Contains(w.alarms["host-impaired"].Text, "lost its own link") {
		t.Errorf("the alarm is %q", w.alarms["host-impaired"].Text)
	}
	w.cable(0, false, 0)
	w.unlinked = false
	w.expect(t, "cleared", partialAfter-time.Second, partialAfter+time.Second, m.isCleared)
}

// TestLostLinkOfControllerAfterDeathOfHost leaves one other host that counts for the storm brake.
func TestLostLinkOfControllerAfterDeathOfHost(t *testing.T) {
	w := withOneVoter(3)
	w.machines[2].off = true
	w.run(downAfter + time.Minute)
	w.cable(0, true, 0, 1)
	w.unlinked = true
	w.run(5 * time.Minute)
	w.expectUndisturbed(t)
}

func TestLostLinkOfControllerWhileOthersRespond(t *testing.T) {
	w := withOneVoter(3)
	w.cable(0, true, 0)
	w.unlinked = true
	w.machines[1].off = true
	w.expect(t, "cleared", 9*time.Second, 12*time.Second, w.machines[1].isCleared)
}
