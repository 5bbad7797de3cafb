package enroll_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// numbered makes the UUID and the MAC address of one machine of many.
func numbered(n int) (uuid, mac string) {
	return fmt.Sprintf("4c4c4544-0000-4000-8000-%012x", n+1), fmt.Sprintf("52:54:00:01:%02x:%02x", n/256, n%256)
}

// from enrolls a machine that speaks from the source address.
func (d *desk) from(source string, n int) (*trust.Key, *api.Host, error) {
	d.t.Helper()
	key, e := machine(d.t, "", "")
	e.Inventory.System.UUID, e.Inventory.NICs[0].MAC = numbered(n)
	h, err := d.manager.Enroll(d.t.Context(), key.Fingerprint(), source, e)
	return key, h, err
}

func (d *desk) ensure() {
	d.t.Helper()
	if err := d.manager.Ensure(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
}

func (d *desk) hosts() (hosts []*api.Host) {
	d.t.Helper()
	if err := d.store.View(d.t.Context(), func(tx *store.Tx) error {
		hosts = store.Hosts().List(tx)
		return nil
	}); err != nil {
		d.t.Fatal(err)
	}
	return hosts
}

func (d *desk) lines() (lines []*api.Record) {
	d.t.Helper()
	if err := d.store.View(d.t.Context(), func(tx *store.Tx) error {
		lines = store.Records().List(tx)
		return nil
	}); err != nil {
		d.t.Fatal(err)
	}
	return lines
}

// TestManyLeave boots racks from the network and switches them off again.
func TestManyLeave(t *testing.T) {
	d := newDesk(t, func(c *enroll.Config) {
		c.Limits = enroll.Limits{Burst: 1000, Share: 1000, Records: 5, Others: 5}
	})
	for n := range 300 {
		if _, _, err := d.from("10.0.0.1", n); err != nil {
			t.Fatal(err)
		}
	}
	d.now = d.now.Add(2 * time.Minute)
	d.ensure()
	for _, h := range d.hosts() {
		if h.Availability != api.Offline {
			t.Fatalf("host %s has left and is %s", h.Name, h.Availability)
		}
	}
	d.now = d.now.Add(25 * time.Hour)
	d.ensure()
	if left := len(d.hosts()); left != 0 {
		t.Errorf("%d of 300 machines that left a day ago are still listed", left)
	}
	if n := len(d.lines()); n > 5 {
		t.Errorf("the audit record has %d lines, at most 5 are to be kept", n)
	}
}

// TestStrangerCannotEraseAuditRecord has one machine report itself with ever new keys, as fast as it may.
func TestStrangerCannotEraseAuditRecord(t *testing.T) {
	d := newDesk(t, func(c *enroll.Config) { c.Limits = enroll.Limits{Records: 10, Others: 50} })
	if _, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
		tx.Audit(store.Actor{Name: "operator/ann"}, "configure host", "host/x", "what an auditor will ask for")
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		for i := range 240 {
			d.now = d.now.Add(250 * time.Millisecond)
			if _, _, err := d.from("10.0.0.66", i%60); err != nil {
				t.Fatal(err)
			}
		}
		d.ensure()
	}
	lines := d.lines()
	if len(lines) > 60 || lines[0].Actor != "operator/ann" {
		t.Errorf("%d lines, the first by %s", len(lines), lines[0].Actor)
	}
	if last := lines[len(lines)-1]; !strings.HasPrefix(last.Actor, "enrolling/") {
		t.Errorf("the newest line is by %s; those of strangers are to be seen, too", last.Actor)
	}
}

// TestStrangerCannotTakeAllPlaces has one source address ask for places until it gets no more.
func TestStrangerCannotTakeAllPlaces(t *testing.T) {
	d := newDesk(t, func(c *enroll.Config) { c.Limits = enroll.Limits{Waiting: 20, Share: 10, Burst: 1000} })
	asked := 0
	ask := func(source string) error {
		asked++
		_, _, err := d.from(source, asked)
		return err
	}
	for range 10 {
		if err := ask("10.0.0.66"); err != nil {
			t.Fatal(err)
		}
	}
	if err := ask("10.0.0.66"); !api.Busy.In(err) || !strings.Contains(err.Error(), "from 10.0.0.66") {
		t.Errorf("one more than the share of one source: %v", err)
	}
	for range 10 {
		if err := ask("10.0.0.67"); err != nil {
			t.Fatal(err)
		}
	}
	if err := ask("10.0.0.1"); err != nil {
		t.Errorf("a machine at an address of its own, where two sources took all places: %v", err)
	}
	_, mine, err := d.from("10.0.0.2", 1000)
	if err != nil {
		t.Fatal(err)
	}
	d.now = d.now.Add(20 * time.Second)
	d.manager.MarkSeen(mine.ID)
	for range 30 { // the stranger's former selves are silent now, and give way first
		if err := ask("10.0.0.66"); err != nil {
			t.Fatal(err)
		}
		d.now = d.now.Add(20 * time.Second)
		d.manager.MarkSeen(mine.ID)
	}
	if d.host(mine.ID) == nil {
		t.Error("a machine that waits lost its place to strangers")
	}
	if n := len(d.hosts()); n > 20 {
		t.Errorf("%d machines wait, at most 20 may", n)
	}
}

// TestFalseClaimsLeaveNothing has strangers claim the hardware of a host in service again and again.
func TestFalseClaimsLeaveNothing(t *testing.T) {
	d := newDesk(t, func(c *enroll.Config) { c.Limits = enroll.Limits{Burst: 1000} })
	if _, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, &api.Host{
			Schema: 1, ID: "victim", Name: "worker-0", Phase: api.InService,
			HostAdmission: api.HostAdmission{UUID: uuidA},
			HostHardware:  api.HostHardware{MACs: []string{macA}},
		})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for n := range 100 {
		uuid, _ := numbered(n)
		d.enroll(uuid, macA)
	}
	if n := len(d.host("victim").Conflicts); n == 0 || n > 8 {
		t.Errorf("the host has %d conflicts after 100 false claims", n)
	}
	d.now = d.now.Add(25 * time.Hour)
	d.ensure()
	d.ensure() // the first round saw the claims that it removed
	if conflicts := d.host("victim").Conflicts; len(conflicts) != 0 {
		t.Errorf("the host keeps conflicts with removed hosts: %v", conflicts)
	}
}

// TestApprovedRecordKeepsItsKey has a stranger claim the hardware of a machine that restarts from its new disk.
func TestApprovedRecordKeepsItsKey(t *testing.T) {
	for _, phase := range []api.Phase{api.Approved, api.Installing, api.Installed, api.InService} {
		d := newDesk(t, nil)
		key, h := d.enroll(uuidA, macA)
		if _, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
			h := store.Hosts().Get(tx, h.ID)
			h.Phase = phase
			store.Hosts().Put(tx, h)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		d.now = d.now.Add(5 * time.Minute)
		_, other := d.enroll(uuidA, macA)
		if now := d.host(h.ID); other.ID == h.ID || now.Fingerprint != key.Fingerprint() || now.Phase != phase {
			t.Errorf("%s: the record went over to another key, and is %s", phase, now.Phase)
		}
		if _, err := d.approve(other.ID, api.Approval{}); !api.Conflict.In(err) {
			t.Errorf("%s: the claimant was approved without comparing: %v", phase, err)
		}
		// The machine itself, installed anew, takes the place of its former self once a person has compared.
		if _, err := d.approve(other.ID, api.Approval{Fingerprint: other.Fingerprint, Name: h.Name}); err != nil {
			t.Errorf("%s: %v", phase, err)
		}
		if d.host(h.ID) != nil {
			t.Errorf("%s: the former self is still listed", phase)
		}
	}
}

// TestClockJumps sets the controller's clock while machines wait: the desk's clock only runs on, the store's is the
// wall's.
func TestClockJumps(t *testing.T) {
	for name, jump := range map[string]time.Duration{
		"ahead ten years": 10 * 365 * 24 * time.Hour, "back ten years": -10 * 365 * 24 * time.Hour,
	} {
		now := epoch
		d := newDesk(t, func(c *enroll.Config) { c.Now = func() time.Time { return now } })
		_, h := d.enroll(uuidA, macA)
		_, b := d.enroll(uuidB, macB)
		d.ensure()
		d.now = d.now.Add(jump)
		now = now.Add(2 * time.Minute)
		d.manager.MarkSeen(b.ID)
		d.ensure()
		if got := d.host(h.ID); got == nil || got.Availability != api.Offline {
			t.Errorf("%s: a machine that left two minutes ago: %+v", name, got)
		}
		if got := d.host(b.ID); got == nil || got.Availability != api.Online {
			t.Errorf("%s: a machine that waits: %+v", name, got)
		}
		now = now.Add(25 * time.Hour)
		d.ensure()
		if len(d.hosts()) != 0 {
			t.Errorf("%s: machines that left a day ago are still listed", name)
		}
	}
}
