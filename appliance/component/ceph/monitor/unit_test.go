package monitor

import (
	"net/netip"
	"testing"

	"roost/appliance/component"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units/unitstest"
)

// TestTasks has every task that creates or edits the monitor's database.
func TestTasks(t *testing.T) {
	const fsid = "6f7c1c1e-52a0-4a3e-9d29-3a1d5a7d7f10"
	p := plan.Plan{Node: "one", Own: netip.MustParseAddr("10.77.0.2")}
	o := &osd.Record{Path: "/dev/disk/by-id/a", UUID: "01234567-89ab-cdef-0123-456789abcdef", ID: 4, Encrypted: true}
	unitstest.CheckGolden(t, "tasks", []component.File{
		foundUnit(p, fsid).File(), joinUnit(p).File(), isolateUnit(p, fsid, "mark").File(),
		setAsideUnit(p, "removed").File(), rebuildUnit(p, fsid, "mark", o).File(),
	})
}

func FuzzParseMonitor(f *testing.F) {
	f.Add([]byte(`{"state":"peon","quorum":[0,2],"monmap":{"epoch":3,"mons":[{"name":"a"},{"name":"b"},{"name":"c"}]}}`))
	f.Fuzz(func(t *testing.T, response []byte) {
		if m := parseMonitor(response); len(m.quorum) > len(m.names) || m.inQuorum && !m.running {
			t.Errorf("got %+v", m)
		}
	})
}
