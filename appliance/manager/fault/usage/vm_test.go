package usage

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
)

// TestVMLimit checks that a VM has graphs, and that the VMs that have stopped give way to running ones.
func TestVMLimit(t *testing.T) {
	now := time.Date(2026, 12, 31, 12, 0, 0, 0, time.UTC)
	m := New(Config{Now: func() time.Time { return now }})
	id := func(n int) string { return fmt.Sprintf("00000000-0000-0000-0000-%012d", n) }
	run := func(from, to int) {
		vms := map[string]api.Usage{"../host": {api.GaugeCPU: 1}}
		for n := from; n < to; n++ {
			vms[id(n)] = api.Usage{api.GaugeCPU: 0.25}
		}
		clear(m.samples)
		m.ObserveVMs(vms)
		now = now.Add(time.Minute)
		m.history().addVMs(m.current(), now)
	}
	run(0, 2*maxVMs)
	if subjects, _ := m.history().state(); len(subjects) != maxVMs {
		t.Errorf("the history has %d subjects, want %d", len(subjects), maxVMs)
	}
	run(1000, 1001)
	g, err := m.VMGraphs(id(1000), "hour")
	if err != nil || len(g.Points) != 1 || g.Points[0].Mean[api.GaugeCPU] != 0.25 {
		t.Errorf("got %+v, %v", g, err)
	}
	if kept := m.history().newestVMs(); len(kept) != maxVMs || !slices.Contains(kept, api.VMEntity+id(1000)) {
		t.Errorf("it keeps %v", kept)
	}
}
