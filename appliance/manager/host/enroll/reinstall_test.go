package enroll_test

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func TestReinstall(t *testing.T) {
	for name, test := range map[string]struct {
		uuid, mac string
		window    time.Duration
		off       bool
		want      api.Phase
	}{
		"the same machine": {uuidA, macA, time.Minute, true, api.Approved},
		"too late":         {uuidA, macA, 0, true, api.Discovered},
		"the host is live": {uuidA, macA, time.Minute, false, api.Discovered},
		"another UUID":     {uuidB, macA, time.Minute, true, api.Discovered},
		"no UUID":          {"", macA, time.Minute, true, api.Discovered},
		"another MAC":      {uuidA, macB, time.Minute, true, api.Discovered},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			successor := ""
			d := newDesk(t, func(c *enroll.Config) { c.Replaced = func(_ *store.Tx, _, id string) { successor = id } })
			_, old := d.enroll(uuidA, macA)
			old, err := d.approve(old.ID, api.Approval{Name: "w0", Disk: "/dev/sda", Vote: true})
			if err != nil {
				t.Fatal(err)
			}
			old.Phase = api.InService
			old.Lock = &api.Lock{Reinstall: d.now.Add(test.window)}
			if _, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
				store.Hosts().Put(tx, old)
				store.Differences().PutAs(tx, old.ID, &spec.Difference{Schema: 1, Patch: []byte(`{"proxy":null}`)})
				if b := d.manager.ReinstallBlockers(tx, old); len(b) != 1 || !b[0].Final {
					t.Errorf("the blockers of a disk without a stable name are %v", b)
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			if test.off {
				d.manager.MarkOff(old.ID)
			}
			_, h := d.enroll(test.uuid, test.mac)
			if h.Phase != test.want || (d.host(old.ID) == nil) != (test.want == api.Approved) {
				t.Fatalf("the machine is %s: %s", h.Phase, h.Reason)
			}
			if err := d.store.View(t.Context(), func(tx *store.Tx) error {
				if h.Phase == api.Approved &&
					(h.Name != "w0" || h.Disk != old.Disk || successor != h.ID || !store.Configs().Get(tx, h.ID).Vote) {
					t.Errorf("it is approved as %+v", h)
				}
				if got := store.Differences().Get(tx, h.ID); (got != nil) != (h.Phase == api.Approved) {
					t.Errorf("its overrides are %+v", got)
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// TestMediumLeftIn checks that a host which has booted a medium is refused without a trace, until it is forgotten.
func TestMediumLeftIn(t *testing.T) {
	d := newDesk(t, nil)
	_, h := d.enroll(uuidA, macA)
	if _, err := d.approve(h.ID, api.Approval{Name: "w0"}); err != nil {
		t.Fatal(err)
	}
	key, e := machine(t, uuidA, macA)
	e.Installed = true
	_, err := d.manager.Enroll(t.Context(), key.Fingerprint(), "10.0.0.9", e)
	if hosts := d.hosts(); !api.Conflict.In(err) || len(hosts) != 1 || len(hosts[0].Conflicts) > 0 {
		t.Errorf("got %v, and the hosts %+v", err, hosts)
	}
	if err := d.forget(h.ID); err != nil {
		t.Fatal(err)
	}
	if _, err := d.manager.Enroll(t.Context(), key.Fingerprint(), "10.0.0.9", e); err != nil {
		t.Error(err)
	}
}
