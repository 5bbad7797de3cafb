package openstack

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

// newLedger returns a site whose hosts are in their boot "1".
func newLedger(names ...string) *ledger {
	l := &ledger{placement: &api.Placement{}}
	for _, name := range names {
		h := &api.Host{ID: name, Name: name}
		h.BootID = "1"
		l.hosts = append(l.hosts, h)
	}
	return l
}

// commit decides on a claim like Grant, without a store.
func commit(l *ledger, host string, c api.Claim) *api.ClaimResult {
	result, changed := l.decide(l.host(host), &c)
	for _, r := range changed {
		l.records = append(slices.DeleteFunc(l.records, func(old *holding) bool { return old.Host == r.Host }), r)
	}
	return result
}

// TestHeldNeedsGrant: a host cannot block a VM by listing it while another host holds it.
func TestHeldNeedsGrant(t *testing.T) {
	l, web := newLedger("a", "b"), []string{"web"}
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
		step.claim.BootID, step.claim.Serial = "1", int64(i+1)
		if got := commit(l, step.host, step.claim).Refusal; got != step.refusal {
			t.Fatalf("step %d: got the refusal %q, want %q", i, got, step.refusal)
		}
	}
}

// TestWhoMayStart lets b start the VM that a has started, after an event.
func TestWhoMayStart(t *testing.T) {
	fence := func(state api.State, boot string) func(*ledger) {
		return func(l *ledger) { l.placement.Isolations = []api.Isolation{{Host: "a", BootID: boot, State: state}} }
	}
	forget := func(state api.State) func(*ledger) {
		return func(l *ledger) {
			l.hosts, l.placement.Departures = l.hosts[1:], []api.Departure{{Host: "a", State: state}}
		}
	}
	for name, test := range map[string]struct {
		event   func(*ledger)
		refusal string
	}{
		"nothing":            {func(*ledger) {}, "it runs on a"},
		"released":           {func(l *ledger) { commit(l, "a", api.Claim{BootID: "1", Serial: 6}) }, ""},
		"delayed release":    {func(l *ledger) { commit(l, "a", api.Claim{BootID: "1", Serial: 4}) }, "it runs on a"},
		"claim of a boot":    {func(l *ledger) { commit(l, "a", api.Claim{BootID: "0", Serial: 9}) }, "it runs on a"},
		"restarted":          {func(l *ledger) { l.host("a").BootID = "2" }, ""},
		"offline":            {func(l *ledger) { l.host("a").Availability = api.Offline }, "host fence a --is-off"},
		"not blocklisted":    {fence(api.Blocklisting, "1"), "it runs on a"},
		"fenced":             {fence(api.Evicting, "1"), ""},
		"earlier fence":      {fence(api.Evicting, "0"), "it runs on a"},
		"is being forgotten": {forget(api.Blocklisting), "forgotten host"},
		"forgotten":          {forget(api.Removing), ""},
	} {
		l := newLedger("a", "b")
		commit(l, "a", api.Claim{BootID: "1", Serial: 5, Start: "web"})
		test.event(l)
		got := commit(l, "b", api.Claim{BootID: "1", Serial: 1, Start: "web"}).Refusal
		if (got == "") != (test.refusal == "") || !strings.Contains(got, test.refusal) {
			t.Errorf("%s: the refusal is %q, want %q", name, got, test.refusal)
		}
		if got := commit(l, "b", api.Claim{BootID: "1", Serial: 2, Start: "web", Incoming: true}).Refusal; got != "" {
			t.Errorf("%s: a migration is refused: %s", name, got)
		}
	}
}

// TestOwnAfterBoot restarts the host of a VM after an event.
func TestOwnAfterBoot(t *testing.T) {
	for name, test := range map[string]struct {
		event func(*ledger)
		own   bool
	}{
		"power cut": {func(*ledger) {}, true},
		"lock": {func(l *ledger) {
			commit(l, "a", api.Claim{BootID: "1", Serial: 2, Resume: []string{"web"}})
		}, true},
		"stopped": {func(l *ledger) { commit(l, "a", api.Claim{BootID: "1", Serial: 2}) }, false},
		"in mid-migration": {func(l *ledger) {
			commit(l, "b", api.Claim{BootID: "1", Serial: 1, Start: "web", Incoming: true})
		}, false},
		"ran elsewhere": {func(l *ledger) {
			l.host("a").BootID = "2"
			commit(l, "b", api.Claim{BootID: "1", Serial: 1, Start: "web"})
			commit(l, "b", api.Claim{BootID: "1", Serial: 2})
		}, false},
		"fenced": {func(l *ledger) {
			l.placement.Isolations = []api.Isolation{{Host: "a", BootID: "1", State: api.Undone}}
		}, false},
		"evacuated": {func(l *ledger) {
			l.placement.Cloud = &api.Cloud{Evacuations: []api.Evacuation{{Name: "a"}}}
		}, false},
		"restored": {func(l *ledger) { l.placement.Databases.Restored = "r" }, false},
	} {
		l := newLedger("a", "b")
		commit(l, "a", api.Claim{BootID: "1", Serial: 1, Start: "web"})
		test.event(l)
		l.host("a").BootID = "2"
		for serial := range int64(2) {
			own := commit(l, "a", api.Claim{BootID: "2", Serial: serial, Resume: []string{"web", "other"}}).Own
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
	hosts := newLedger("a", "b", "c", "d").hosts
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		for _, h := range hosts {
			store.Hosts().Put(tx, h)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	claim, granted := &api.Claim{BootID: "1", Serial: 1, Start: "web"}, make(chan bool)
	for _, h := range hosts {
		go func() {
			result, err := Grant(t.Context(), s, store.Actor{Name: "host/" + h.ID}, claim)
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
	if _, err := Grant(t.Context(), s, store.Actor{Name: "host/gone"}, claim); !api.Gone.In(err) {
		t.Errorf("an unknown host gets %v", err)
	}
}

// world is three hypervisors and their site. Nova is arbitrary: it starts any VM on any host at any time. Ceph shows no
// clients, so only the site keeps a VM from running twice.
type world struct {
	t       *testing.T
	random  *rand.Rand
	site    *ledger
	down    bool     // the site has no quorum
	lossy   bool     // it loses and delays messages
	delayed []func() // claims that are still on their way
	hosts   []*Compute
	qemu    map[process]string // starting, running, or incoming
	history []string
}

type process struct {
	host *Compute
	vm   string
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), site: newLedger("a", "b", "c"), lossy: true,
		qemu: map[process]string{}}
	for _, record := range w.site.hosts {
		h := &Compute{BootID: "1"}
		newFakeNova().attach(t, &h.Host, record.ID)
		h.Claim = func(_ context.Context, c api.Claim) (*api.ClaimResult, error) {
			switch fate := w.random.IntN(8); {
			case w.down:
			case w.lossy && fate == 0:
				w.delayed = append(w.delayed, func() { commit(w.site, h.Node, c) })
			case w.lossy && fate == 1:
				commit(w.site, h.Node, c)
			default:
				return commit(w.site, h.Node, c), nil
			}
			return nil, errors.New("timeout")
		}
		w.hosts = append(w.hosts, h)
	}
	return w
}

func (w *world) take(p process, incoming bool) error {
	d, err := parseDefinition(domainXML(p.vm))
	if err != nil {
		w.t.Fatal(err)
	}
	return p.host.take(w.t.Context(), d, incoming)
}

// find returns the process of a VM that is in a state, or one without a host.
func (w *world) find(vm, state string) process {
	for _, h := range w.hosts {
		if w.qemu[process{h, vm}] == state {
			return process{h, vm}
		}
	}
	return process{}
}

// end ends a process. If that was the source of a migration, the target may have received all of the VM.
func (w *world) end(p process) {
	state := w.qemu[p]
	if state == "" {
		return
	}
	delete(w.qemu, p)
	if err := errors.Join(os.RemoveAll(filepath.Join(p.host.Root, guestsDir, p.vm+".xml")),
		os.RemoveAll(filepath.Join(p.host.Root, startingDir, p.vm))); err != nil {
		w.t.Fatal(err)
	}
	if target := w.find(p.vm, "incoming"); state == "running" && target.host != nil {
		if w.qemu[target] = "running"; w.random.IntN(3) == 0 {
			w.end(target)
		}
	}
}

func (w *world) cutPower(h *Compute) {
	w.end(process{h, "db"})
	w.end(process{h, "web"})
	h.BootID, h.vms.serial = h.BootID+"'", 0
}

func (w *world) heartbeat(h *Compute) {
	record := w.site.host(h.Node)
	if i := w.site.placement.Isolation(h.Node); i != nil && i.BootID != h.BootID {
		i.State = api.Undone
	}
	record.BootID = h.BootID
}

func (w *world) step() {
	h := w.hosts[w.random.IntN(len(w.hosts))]
	p := process{h, []string{"web", "web", "db"}[w.random.IntN(3)]}
	events := strings.Fields("start start start launch launch launch migrate migrate migrate end end report report " +
		"heartbeat heartbeat heartbeat deliver deliver cut blackout fence quorum daemon")
	event := events[w.random.IntN(len(events))]
	w.history = append(w.history, event+" "+h.Node+" "+p.vm)
	switch {
	case event == "start" && w.qemu[p] == "":
		if w.take(p, false) == nil {
			w.qemu[p] = "starting"
		}
	case event == "launch" && w.find(p.vm, "starting").host != nil:
		p = w.find(p.vm, "starting")
		w.qemu[p] = "running"
		runGuest(w.t, &p.host.Host, p.vm, "network")
	case event == "migrate" && w.qemu[p] == "" && w.find(p.vm, "running").host != nil &&
		w.find(p.vm, "incoming").host == nil:
		if w.take(p, true) == nil {
			w.qemu[p] = "incoming"
		}
	case event == "end":
		w.end(p)
	case event == "report":
		_, _ = h.reportVMs(w.t.Context())
	case event == "heartbeat" && !w.down:
		w.heartbeat(h)
	case event == "deliver" && len(w.delayed) > 0:
		i := w.random.IntN(len(w.delayed))
		w.delayed[i]()
		w.delayed = slices.Delete(w.delayed, i, i+1)
	case event == "cut":
		w.cutPower(h)
	case event == "blackout" && w.random.IntN(3) == 0:
		for _, h := range w.hosts {
			w.cutPower(h)
		}
	case event == "fence" && !w.down:
		boot, all := w.site.host(h.Node).BootID, &w.site.placement.Isolations
		if boot == h.BootID {
			w.cutPower(h)
		}
		*all = append(slices.DeleteFunc(*all, func(i api.Isolation) bool { return i.Host == h.Node }),
			api.Isolation{Host: h.Node, BootID: boot, State: api.Evicting})
	case event == "quorum":
		w.down = !w.down && w.random.IntN(2) == 0
	case event == "daemon":
		h.vms.serial = 0
	}
}

// TestNoVMRunsTwice runs the hosts' and the site's code through random starts, migrations, lost and delayed messages,
// outages of the control plane, power cuts and fences. Afterwards, a VM that has stopped can start anywhere.
func TestNoVMRunsTwice(t *testing.T) {
	migrating := 0
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed)
			for range 200 {
				w.step()
				copies := map[string]int{}
				for p, state := range w.qemu {
					if state == "incoming" {
						migrating++
					} else if copies[p.vm]++; copies[p.vm] > 1 {
						t.Fatalf("%s runs twice after:\n%s", p.vm, strings.Join(w.history, "\n"))
					}
				}
			}
			w.down, w.lossy = false, false
			for range 2 { // the end of a source can leave its target running
				for _, h := range w.hosts {
					w.end(process{h, "web"})
					w.heartbeat(h)
					if _, err := h.reportVMs(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
			}
			if err := w.take(process{w.hosts[seed%3], "web"}, false); err != nil {
				t.Errorf("%v after:\n%s", err, strings.Join(w.history, "\n"))
			}
		})
	}
	t.Logf("%d steps were in mid-migration", migrating)
}
