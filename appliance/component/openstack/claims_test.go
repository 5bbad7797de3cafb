package openstack_test

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/claimtest"
	"roost/appliance/store"
)

// TestHeldNeedsGrant: a host cannot block a VM by listing it while another host holds it.
func TestHeldNeedsGrant(t *testing.T) {
	l := claimtest.NewLedger("a", "b")
	web := []string{"web"}
	for i, step := range []struct {
		host    string
		claim   api.Claim
		refusal string
	}{
		{"a", api.Claim{Held: web}, ""}, // no grant, as after a restore of the site
		{"b", api.Claim{Start: "web"}, "it runs on a"},
		{"b", api.Claim{Held: web}, ""},
		{"a", api.Claim{}, ""},
		{"a", api.Claim{Start: "web"}, ""},
		{"b", api.Claim{Start: "web", Incoming: true}, ""},
		{"b", api.Claim{Held: web}, ""}, // both hold it during the migration
		{"a", api.Claim{}, ""},
		{"a", api.Claim{Start: "web"}, "it runs on b"},
	} {
		step.claim.BootID = "1"
		step.claim.Serial = int64(i + 1)
		if got := claimtest.Commit(l, step.host, step.claim).Refusal; got != step.refusal {
			t.Fatalf("step %d: got the refusal %q, want %q", i, got, step.refusal)
		}
	}
}

// TestWhoMayStart lets b start the VM that a has started, after an event.
func TestWhoMayStart(t *testing.T) {
	fence := func(state api.State, boot string) func(*openstack.Ledger) {
		return func(l *openstack.Ledger) {
			l.Placement.Isolations = []api.Isolation{{Host: "a", BootID: boot, State: state}}
		}
	}
	forget := func(state api.State) func(*openstack.Ledger) {
		return func(l *openstack.Ledger) {
			l.Hosts = l.Hosts[1:]
			l.Placement.Departures = []api.Departure{{Host: "a", State: state}}
		}
	}
	for name, test := range map[string]struct {
		event   func(*openstack.Ledger)
		refusal string
	}{
		"nothing": {func(*openstack.Ledger) {}, "it runs on a"},
		"released": {func(l *openstack.Ledger) {
			claimtest.Commit(l, "a", api.Claim{BootID: "1", Serial: 6})
		}, ""},
		"delayed release": {func(l *openstack.Ledger) {
			claimtest.Commit(l, "a", api.Claim{BootID: "1", Serial: 4})
		}, "it runs on a"},
		"claim of a boot": {func(l *openstack.Ledger) {
			claimtest.Commit(l, "a", api.Claim{BootID: "0", Serial: 9})
		}, "it runs on a"},
		"restarted": {func(l *openstack.Ledger) { l.Host("a").BootID = "2" }, ""},
		"offline": {func(l *openstack.Ledger) {
			l.Host("a").Availability = api.Offline
		}, "host fence a --is-off"},
		"not blocklisted":    {fence(api.Blocklisting, "1"), "it runs on a"},
		"fenced":             {fence(api.Evicting, "1"), ""},
		"earlier fence":      {fence(api.Evicting, "0"), "it runs on a"},
		"is being forgotten": {forget(api.Blocklisting), "forgotten host"},
		"forgotten":          {forget(api.Removing), ""},
	} {
		l := claimtest.NewLedger("a", "b")
		claimtest.Commit(l, "a", api.Claim{BootID: "1", Serial: 5, Start: "web"})
		test.event(l)
		got := claimtest.Commit(l, "b", api.Claim{BootID: "1", Serial: 1, Start: "web"}).Refusal
		if (got == "") != (test.refusal == "") || !strings.Contains(got, test.refusal) {
			t.Errorf("%s: the refusal is %q, want %q", name, got, test.refusal)
		}
		if got := claimtest.Commit(l, "b",
			api.Claim{BootID: "1", Serial: 2, Start: "web", Incoming: true}).Refusal; got != "" {
			t.Errorf("%s: a migration is refused: %s", name, got)
		}
	}
}

// TestOwnAfterBoot restarts the host of a VM after an event.
func TestOwnAfterBoot(t *testing.T) {
	for name, test := range map[string]struct {
		event func(*openstack.Ledger)
		own   bool
	}{
		"power cut": {func(*openstack.Ledger) {}, true},
		"lock": {func(l *openstack.Ledger) {
			claimtest.Commit(l, "a", api.Claim{BootID: "1", Serial: 2, Resume: []string{"web"}})
		}, true},
		"stopped": {func(l *openstack.Ledger) { claimtest.Commit(l, "a", api.Claim{BootID: "1", Serial: 2}) }, false},
		"in mid-migration": {func(l *openstack.Ledger) {
			claimtest.Commit(l, "b", api.Claim{BootID: "1", Serial: 1, Start: "web", Incoming: true})
		}, false},
		"ran elsewhere": {func(l *openstack.Ledger) {
			l.Host("a").BootID = "2"
			claimtest.Commit(l, "b", api.Claim{BootID: "1", Serial: 1, Start: "web"})
			claimtest.Commit(l, "b", api.Claim{BootID: "1", Serial: 2})
		}, false},
		"fenced": {func(l *openstack.Ledger) {
			l.Placement.Isolations = []api.Isolation{{Host: "a", BootID: "1", State: api.Undone}}
		}, false},
		"evacuated": {func(l *openstack.Ledger) {
			l.Placement.Cloud = &api.Cloud{Evacuations: []api.Evacuation{{Name: "a"}}}
		}, false},
		"restored": {func(l *openstack.Ledger) { l.Placement.Databases.Restored = "r" }, false},
	} {
		l := claimtest.NewLedger("a", "b")
		claimtest.Commit(l, "a", api.Claim{BootID: "1", Serial: 1, Start: "web"})
		test.event(l)
		l.Host("a").BootID = "2"
		for serial := range int64(2) {
			own := claimtest.Commit(l, "a",
				api.Claim{BootID: "2", Serial: serial, Resume: []string{"web", "other"}}).Own
			if slices.Contains(own, "web") != test.own || slices.Contains(own, "other") {
				t.Errorf("%s: its own VMs are %v", name, own)
			}
		}
	}
}

// TestGrantIsAtomic has hosts claim one VM at the same time.
func TestGrantIsAtomic(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	hosts := claimtest.NewLedger("a", "b", "c", "d").Hosts
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		for _, h := range hosts {
			store.Hosts().Put(tx, h)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	claim := &api.Claim{BootID: "1", Serial: 1, Start: "web"}
	granted := make(chan bool)
	for _, h := range hosts {
		go func() {
			result, err := openstack.Grant(t.Context(), s, store.Actor{Name: "host/" + h.ID}, claim)
			granted <- err == nil && result.Refusal == ""
		}()
	}
	n := 0
	for range hosts {
		if <-granted {
			n++
		}
	}
	if err := s.View(t.Context(), func(tx *store.Tx) error {
		if audit := store.Records().List(tx); n != 1 || len(audit) != 1 {
			t.Errorf("%d hosts got the VM, with %d entries in the audit log", n, len(audit))
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := openstack.Grant(t.Context(), s, store.Actor{Name: "host/gone"}, claim); !api.Gone.In(err) {
		t.Errorf("an unknown host gets %v", err)
	}
}
