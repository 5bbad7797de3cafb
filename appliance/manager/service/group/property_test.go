package group

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"roost/appliance/api"
)

// simulate interleaves faults, requests and late messages. It returns an error if an exclusive instance has two owners
// or an epoch goes back, or if the group does not recover after the faults. tamper may change each record.
func simulate(seed uint64, tamper func(*api.ServiceGroup)) error {
	random := rand.New(rand.NewPCG(seed, 0))
	names := []string{"a", "b", "c", "d"}
	const usual = `configure {"active":2,"standby":1,"exclusive":true}`
	commands := strings.Split("cut H|connect H|connect H|proven H|cleared H|reboot H|reboot H|break H|fix H|lock H|"+
		"unlock H|unlock H|drain H|move H|move H|restart H|stop|start|start|pause|resume|resume|clear|wait 4m|"+
		`backup|restore|failover|configure null|configure {"volume":"1GiB"}|`+usual+"|"+usual, "|")
	w := newWorld(names...)
	latest := map[int]int64{}
	_ = w.do(usual)
	w.reconcile()
	for step := range 1000 {
		switch h := w.hosts[names[random.IntN(len(names))]]; random.IntN(9) {
		case 0:
			_ = w.do(strings.Replace(commands[random.IntN(len(commands))], "H", h.Name, 1)) // it may be refused
		case 1, 2:
			h.receive(w.record)
		case 3, 4:
			h.act()
		case 5, 6:
			h.report()
		default:
			w.reconcile()
			tamper(w.record)
		}
		owners := map[int]string{}
		for _, name := range names {
			h := w.hosts[name]
			if i := h.Instance.Index; h.runs() && !h.fenced() {
				if owners[i] != "" || h.Epoch < latest[i] {
					return fmt.Errorf("step %d: %s runs epoch %d after %d, beside %q:\n%s",
						step, name, h.Epoch, latest[i], owners[i], w)
				}
				owners[i] = name
				latest[i] = h.Epoch
			}
		}
	}
	for name, h := range w.hosts {
		h.Lock = nil
		h.broken = false
		h.drains = false
		if h.fence != nil {
			_ = w.do("reboot " + name)
		}
		_ = w.do("connect " + name)
	}
	for _, command := range []string{usual, "resume", "start", "wait 31m"} {
		_ = w.do(command)
		w.converge()
	}
	if g := w.record; g.State != api.Up || len(g.Standby) != 1 || !same(g, place(g, w.want, &w.facts)) {
		return fmt.Errorf("the group does not recover:\n%s", w)
	}
	return nil
}

func TestNeverTwoOwners(t *testing.T) {
	for seed := range uint64(500) {
		if err := simulate(seed, func(*api.ServiceGroup) {}); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// TestSimulationFindsTwoOwners checks the simulation with a site that does not wait for fences.
func TestSimulationFindsTwoOwners(t *testing.T) {
	for seed := range uint64(100) {
		err := simulate(seed, func(g *api.ServiceGroup) {
			for i := range g.Instances {
				if g.Instances[i].State == api.InstanceWaiting {
					release(&g.Instances[i], "")
				}
			}
		})
		if err != nil && strings.Contains(err.Error(), "beside") {
			return
		}
	}
	t.Error("no seed has two owners")
}
