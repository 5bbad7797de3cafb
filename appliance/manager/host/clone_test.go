package host

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

const originalMAC, cloneMAC = "52:54:00:00:00:01", "52:54:00:00:00:02"

// sender is one boot of a machine that has the key of host h000. Like the agent, it sends its inventory until a report
// is accepted, and again after a refusal.
type sender struct {
	boot, mac string
	accepted  bool
}

func newClonedHost(t *testing.T) *watchtower {
	w := newWatchtower(t, 1)
	if _, err := w.store.Update(t.Context(), func(tx *store.Tx) error {
		h := store.Hosts().Get(tx, "h000")
		h.BootID = "before"
		h.BootMAC = originalMAC
		h.MACs = []string{originalMAC}
		store.Hosts().Put(tx, h)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return w
}

// beats lets each machine report once per heartbeat, for a duration.
func (w *watchtower) beats(d time.Duration, senders ...*sender) {
	w.t.Helper()
	for range d / defaultInterval {
		w.pass(defaultInterval)
		for _, s := range senders {
			r := &api.Report{
				Schema: 1, Phase: api.InService,
				HostReport: api.HostReport{Healthy: true, BootID: s.boot, Origin: "disk"},
			}
			if !s.accepted {
				r.Inventory = &api.Inventory{NICs: []api.NIC{{MAC: s.mac}}}
			}
			_, err := w.Report(w.t.Context(), "h000", r)
			s.accepted = err == nil
			if s.accepted {
				w.RecordContact("h000", noon, r)
			} else if !api.Conflict.In(err) {
				w.t.Fatal(err)
			}
		}
	}
}

// wantOwner checks the host's record, and that clone is the only machine that is refused and reported; nil: none is.
func (w *watchtower) wantOwner(when string, owner, clone *sender) {
	w.t.Helper()
	var h *api.Host
	if err := w.store.View(w.t.Context(), func(tx *store.Tx) error {
		h = store.Hosts().Get(tx, "h000")
		return nil
	}); err != nil {
		w.t.Fatal(err)
	}
	if !owner.accepted || h.BootID != owner.boot || h.MACs[0] != owner.mac {
		w.t.Errorf("%s: the record has boot %s and %v, want %+v", when, h.BootID, h.MACs, owner)
	}
	c := w.Contacts()["h000"]
	named := clone != nil && strings.Contains(c.Clone, clone.mac) && strings.Contains(c.Owner, owner.mac)
	if clone == nil && c.Clone != "" || clone != nil && (clone.accepted || !named) {
		w.t.Errorf("%s: the contact is %+v, want the clone %+v", when, c, clone)
	}
}

func TestClone(t *testing.T) {
	w := newClonedHost(t)
	original := &sender{boot: "a", mac: originalMAC}
	clone := &sender{boot: "b", mac: cloneMAC}
	w.beats(time.Minute, original)
	w.beats(time.Minute, clone, original)
	w.wantOwner("both are running", original, clone)
	w.TakeOver()
	w.beats(time.Minute, clone, original)
	w.wantOwner("after a failover", original, clone)
	w.beats(5*time.Minute, clone)
	original = &sender{boot: "c", mac: originalMAC}
	if clone.accepted {
		t.Error("the clone took over while the original rebooted")
	}
	w.beats(time.Minute, clone, original)
	w.wantOwner("after a reboot", original, clone)
	w.beats(time.Minute, original)
	w.wantOwner("the clone is off", original, nil)
	w.beats(time.Minute, clone, original)
	w.beats(cloneTakeover, clone)
	w.wantOwner("the original is off", clone, nil)
}

// TestCloneStartsFirst checks that a moved disk works, and that the installed machine regains its record.
func TestCloneStartsFirst(t *testing.T) {
	w := newClonedHost(t)
	original := &sender{boot: "a", mac: originalMAC}
	clone := &sender{boot: "b", mac: cloneMAC}
	w.beats(missedHeartbeats*defaultInterval, clone)
	w.wantOwner("the disk was moved", clone, nil)
	w.beats(time.Minute, original, clone)
	w.wantOwner("it was a copy", original, clone)
}

// TestIdenticalClone checks a copy of a VM that differs only in its boot ID.
func TestIdenticalClone(t *testing.T) {
	w := newClonedHost(t)
	first := &sender{boot: "a", mac: originalMAC}
	second := &sender{boot: "b", mac: originalMAC}
	w.beats(time.Minute, first)
	w.beats(defaultInterval, second, first, second)
	w.wantOwner("one report of the previous boot arrives late", second, nil)
	w.beats(time.Minute, second, first)
	w.wantOwner("both are running", second, first)
}
