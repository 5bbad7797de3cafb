package service

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/spec"
)

func completion(i *api.Isolation) poll.Received[progress] {
	return poll.Received[progress]{Status: progress{map[string]api.State{i.Fence: i.State}}}
}

// TestIsolationOrder fences a host repeatedly. It restarts at any moment, and claims every stage to be complete.
func TestIsolationOrder(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		p, f := storageSite()
		f.Config.Kubernetes = &spec.Kubernetes{}
		f.completed = map[string]poll.Received[progress]{}
		fence := &api.Fence{Host: "d", ID: "first", State: api.FenceProven}
		f.fences = []*api.Fence{fence}
		blocklisted := ""
		tainted := false
		work := func() {
			i := p.Isolation("d")
			if i == nil {
				return
			}
			f.completed["a"] = completion(i)
			switch i.State {
			case api.Blocklisting:
				blocklisted = i.Fence
			case api.Lifting:
				blocklisted = ""
			case api.Evicting, api.Untainting:
				tainted = i.State == api.Evicting
				if tainted != (blocklisted == i.Fence) {
					t.Fatalf("seed %d: %s with the blocklist of %q", seed, i.State, blocklisted)
				}
			}
		}
		for n := range 200 {
			switch choice := random.IntN(20); {
			case choice == 0 && fence.State == api.FenceReturning:
				fence.ID = fmt.Sprint(n)
				fence.State = api.FenceProven
			case choice == 0:
				fence.State = api.FenceReturning
			case choice < 6:
				work()
			case choice < 10 && fence.State == api.FenceProven && applied(p, fence):
				fence.State = api.FenceCleared
			case stepIsolations(p, f) != "":
				f.completed["d"] = completion(p.Isolation("d"))
			}
			if applied(p, fence) && blocklisted != fence.ID || undone(p, fence) && (tainted || blocklisted != "") {
				t.Fatalf("seed %d: %+v with the blocklist of %q, tainted: %v", seed, p.Isolations, blocklisted, tainted)
			}
		}
		fence.State = api.FenceReturning
		for work(); stepIsolations(p, f) != ""; work() {
			f.Now = f.Now.Add(2 * keepUndone)
		}
		if !undone(p, fence) || tainted || blocklisted != "" {
			t.Fatalf("seed %d: %+v remains", seed, p.Isolations)
		}
	}
}

// TestIsolationWithoutRecord loses the fence in a restore, on a site without components.
func TestIsolationWithoutRecord(t *testing.T) {
	p, f := storageSite()
	fence := &api.Fence{Host: "d", ID: "f", BootID: "old", State: api.FenceProven}
	f.Config.Ceph = nil
	f.fences = []*api.Fence{fence}
	for _, boot := range []string{"old", "old", "new"} {
		for f.Host("d").BootID, f.Host("d").LastSeen = boot, f.Now; stepIsolations(p, f) != ""; {
			f.Now = f.Now.Add(2 * keepUndone)
		}
		f.fences = nil
		if applied(p, fence) != (boot == "old") || (len(p.Isolations) == 0) != (boot == "new") {
			t.Errorf("with the %s boot: %+v", boot, p.Isolations)
		}
	}
}

func TestIsolationOutlastsBackup(t *testing.T) {
	p, f := storageSite()
	f.Host("d").BootID = "earlier"
	for _, host := range []string{"d", "approved later"} {
		p.Isolations = []api.Isolation{{Host: host, BootID: "old", State: api.Evicting, Since: f.Now.Add(keepUndone)}}
		if change := stepIsolations(p, f); change != "" {
			t.Errorf("%s: %s", host, change)
		}
	}
}

func TestIsolationSparesOtherHosts(t *testing.T) {
	p, f := storageSite()
	f.Configs = map[string]*spec.Config{"d": {Interfaces: []spec.Interface{{Addresses: []string{"10.0.0.4/24"}}}}}
	all := []string{"10.0.0.2", "10.0.0.4", "10.0.0.9"}
	f.fences = []*api.Fence{{Host: "d", ID: "f", State: api.FenceProven, Addresses: all}}
	for _, want := range []string{"[10.0.0.4 10.0.0.9]", "[10.0.0.4]"} {
		stepIsolations(p, f)
		if got := fmt.Sprint(p.Isolation("d").Addresses); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		f.Host("c").Addresses = all
	}
}

func TestFencedHostDoesNotCoordinate(t *testing.T) {
	role := api.Instances{{Host: "a", State: api.Joined}, {Host: "b", State: api.Joined}}
	p := &api.Placement{Active: "c", Isolations: []api.Isolation{{Host: "a", State: api.Blocklisting}}}
	if p.Coordinates(role, "a") || !p.Coordinates(role, "b") || !p.Coordinates(role[:1], "a") {
		t.Error("a fenced host must coordinate only if no other can")
	}
}
