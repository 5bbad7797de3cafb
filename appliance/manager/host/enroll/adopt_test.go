package enroll_test

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

func (d *desk) adopt(id, mac string, change func(*api.Adoption)) (*api.Host, error) {
	return d.adoptAs(enroll.Former{ID: id, Key: images.DigestOf([]byte(id))}, mac, change)
}

func (d *desk) adoptAs(who enroll.Former, mac string, change func(*api.Adoption)) (*api.Host, error) {
	_, e := machine(d.t, "", mac)
	a := &api.Adoption{
		Schema: 1, Name: "w-" + who.ID, Personality: "worker", Config: spec.Config{Schema: 1, Hostname: "w-" + who.ID},
		Report: api.Report{Schema: 1, HostReport: api.HostReport{Inventory: &e.Inventory}},
	}
	if change != nil {
		change(a)
	}
	return d.manager.Adopt(d.t.Context(), store.Actor{Name: "host/" + who.ID, Source: "10.0.0.1"}, who, a)
}

// TestFormerHostsWait: hosts that a restored site does not know are held to the limits of unknown machines, and their
// records never go over to another key.
func TestFormerHostsWait(t *testing.T) {
	d := newDesk(t, func(c *enroll.Config) { c.Limits = enroll.Limits{Share: 2, Burst: 8} })
	for name, change := range map[string]func(*api.Adoption){
		"cannot use personality":    func(a *api.Adoption) { a.Personality = "king" },
		"cannot readmit controller": func(a *api.Adoption) { a.Personality = "controller" },
		"want a-z, 0-9":             func(a *api.Adoption) { a.Name = "../x" },
		"reports no network":        func(a *api.Adoption) { a.Report.Inventory = nil },
		"request is larger than": func(a *api.Adoption) {
			a.Report.Inventory.System.Serial = strings.Repeat("x", 200<<10)
		},
		"cannot use name server": func(a *api.Adoption) { a.Config.DNS = []string{"x"} },
	} {
		if _, err := d.adopt("1", macA, change); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%v, want %s", err, name)
		}
	}
	h, err := d.adopt("1", macA, nil)
	if err != nil || h.Phase != api.Discovered || !h.IsFormer() {
		t.Fatalf("%+v, %v", h, err)
	}
	d.now = d.now.Add(2 * time.Minute)
	if _, anew := d.enroll("", macA); anew.ID == h.ID || d.host(h.ID).Fingerprint != h.Fingerprint {
		t.Errorf("a machine with another key has the record of a former host: %+v", anew)
	}
	if _, err := d.adopt("1", macA, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := d.adopt("3", "52:54:00:00:00:03", nil); !api.Busy.In(err) {
		t.Errorf("more machines than a source may have: %v", err)
	}
	for range 10 {
		_, err = d.adopt("1", macA, nil)
	}
	if !api.Busy.In(err) {
		t.Errorf("a flood: %v", err)
	}
}

// TestRemovedHostStaysAway: one that an operator removed cannot ask again, not even after a restore.
func TestRemovedHostStaysAway(t *testing.T) {
	d := newDesk(t, nil)
	by := store.Actor{Name: "operator/ann"}
	if _, err := d.adopt("1", macA, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := d.manager.Forget(t.Context(), by, "w-1", &api.ForgetRequest{}); err != nil {
		t.Fatal(err)
	}
	if _, err := d.adopt("1", macA, nil); !api.Gone.In(err) {
		t.Errorf("after it was removed: %v", err)
	}
	if _, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
		enroll.ReplaceControllers(tx, &api.Host{Schema: 1, ID: "c0", Name: "controller-0", Personality: "controller"},
			nil, func(*api.Host) {})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := d.adopt("1", macA, nil); !api.Gone.In(err) {
		t.Errorf("after a restore: %v", err)
	}
}

// TestCertificateOfFormerController: anybody may have the authority of a controller that is lost. A host whose
// certificate it signed comes back all the same, when a person has compared its key.
func TestCertificateOfFormerController(t *testing.T) {
	d := newDesk(t, nil)
	own := images.DigestOf([]byte("its key"))
	impostor := enroll.Former{ID: "1", Key: images.DigestOf([]byte("another key")), Retired: true}
	if _, err := d.adoptAs(impostor, macA, nil); err != nil {
		t.Fatal(err)
	}
	if err := d.forget("w-1"); err != nil {
		t.Fatal(err)
	}
	if _, err := d.adoptAs(impostor, macA, nil); !api.Gone.In(err) {
		t.Errorf("who was sent away asks again: %v", err)
	}
	h, err := d.adoptAs(enroll.Former{ID: "1", Key: own, Retired: true}, macA, nil)
	if err != nil || !strings.Contains(h.Reason, "compare its key") {
		t.Fatalf("it waits as %+v, %v", h, err)
	}
	by := store.Actor{Name: "operator/ann"}
	for _, key := range []images.Digest{"", impostor.Key} {
		if _, err := d.manager.Approve(t.Context(), by, "w-1", &api.Approval{Fingerprint: key}); !api.Conflict.In(err) {
			t.Errorf("approved with the key %q: %v", key, err)
		}
	}
	h, err = d.manager.Approve(t.Context(), by, "w-1", &api.Approval{Fingerprint: own})
	if err != nil || h.Phase != api.Approved || h.Fingerprint != own {
		t.Errorf("it is %+v, %v", h, err)
	}
}
