package hypervisor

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
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/claimtest"
	"roost/appliance/component/openstack/nova/novatest"
)

// world is three hypervisors and their site. Nova is arbitrary: it starts any VM on any host at any time. Ceph shows no
// clients, so only the site keeps a VM from running twice.
type world struct {
	t       *testing.T
	random  *rand.Rand
	site    *openstack.Ledger
	down    bool     // the site has no quorum
	lossy   bool     // it loses and delays messages
	delayed []func() // claims that are still on their way
	hosts   []*Agent
	qemu    map[process]string // starting, running, or incoming
	history []string
}

type process struct {
	host *Agent
	vm   string
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), site: claimtest.NewLedger("a", "b", "c"), lossy: true,
		qemu: map[process]string{}}
	for _, record := range w.site.Hosts {
		h := &Agent{BootID: "1"}
		novatest.New().Attach(t, &h.Part, record.ID)
		h.Claim = func(_ context.Context, c api.Claim) (*api.ClaimResult, error) {
			switch fate := w.random.IntN(8); {
			case w.down:
			case w.lossy && fate == 0:
				w.delayed = append(w.delayed, func() { claimtest.Commit(w.site, h.Node, c) })
			case w.lossy && fate == 1:
				claimtest.Commit(w.site, h.Node, c)
			default:
				return claimtest.Commit(w.site, h.Node, c), nil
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
		w.qemu[target] = "running"
		if w.random.IntN(3) == 0 {
			w.end(target)
		}
	}
}

func (w *world) cutPower(h *Agent) {
	w.end(process{h, "db"})
	w.end(process{h, "web"})
	h.BootID += "'"
	h.vms.serial = 0
}

func (w *world) heartbeat(h *Agent) {
	record := w.site.Host(h.Node)
	if i := w.site.Placement.Isolation(h.Node); i != nil && i.BootID != h.BootID {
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
		runGuest(w.t, &p.host.Part, p.vm, "network")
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
		boot := w.site.Host(h.Node).BootID
		all := &w.site.Placement.Isolations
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
					} else {
						copies[p.vm]++
						if copies[p.vm] > 1 {
							t.Fatalf("%s runs twice after:\n%s", p.vm, strings.Join(w.history, "\n"))
						}
					}
				}
			}
			w.down = false
			w.lossy = false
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
