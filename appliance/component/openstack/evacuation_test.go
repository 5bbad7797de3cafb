package openstack

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
)

func TestEvacuation(t *testing.T) {
	n, h, c := newFakeNova(0, 6), &Controller{Placed: placed}, controller().Config
	n.attach(t, &h.Host, "controller-0")
	c.Ceph, h.evacuator.config = &spec.Ceph{}, c
	n.servers = []server{vm("huge", 9), vm("local", 1), vm("open", 1), vm("paused", 1), vm("scratch", 1), vm("web", 1)}
	n.servers[3].State, n.servers[4].Flavor.Ephemeral = "paused", 1
	n.servers = append(n.servers, vm("lost", 1))
	n.servers[6].Image, n.servers[6].Volumes = "", []struct{ ID string }{{"v"}}
	n.disks = map[string]int{"huge_disk": 0, "open_disk": 1, "paused_disk": 0, "scratch_disk": 0, "web_disk": 0}
	n.placement.Cloud.Evacuations = []api.Evacuation{{ID: "f", Name: "a", State: api.Evicting}}
	round := func() {
		if err := h.evacuateAll(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	round()
	n.evacuating = []string{"paused", "web"}
	round()
	if got := strings.Join(n.actions, ", "); got != "os-resetState paused, evacuate paused, evacuate web" ||
		!n.service.ForcedDown {
		t.Errorf("requested %s of %+v", got, n.service)
	}
	f, want := collect(), ""
	for _, s := range [][2]string{{"huge", noRoom}, {"local", "it has a local disk"}, {"lost", errLostDisk.Error()},
		{"open", inUse}, {"scratch", "it has a local disk"}} {
		want += fmt.Sprintf("critical machine-stranded openstack/machine/%s: virtual machine %[1]s stays on the lost "+
			"host a: %s\n", s[0], s[1])
	}
	if err := h.findStranded(t.Context(), c, f); err != nil || componenttest.Lines(t, f.Conditions()) != want {
		t.Errorf("got %v, %v", f.Conditions(), err)
	}
	n.placement.Cloud.Evacuations[0].State, n.actions, n.disks["open_disk"] = api.Lifting, nil, 0
	for _, active := range [][]string{{"web"}, nil} {
		n.evacuating = active
		if round(); len(n.actions) > 0 || (len(h.evacuator.finished) == 1) != (active == nil) {
			t.Errorf("for the returning host it requested %v, and finished %v during %v", n.actions,
				h.evacuator.finished, active)
		}
	}
}

// TestEvacuationAfterFailover waits for the targets to reconnect to the new broker, and retries with backoff.
func TestEvacuationAfterFailover(t *testing.T) {
	n, h, c := newFakeNova(0, 6), &Controller{Placed: placed}, controller().Config
	n.attach(t, &h.Host, "controller-0")
	c.Ceph, h.evacuator.config = &spec.Ceph{}, c
	n.servers, n.disks["web_disk"], n.disconnected = []server{vm("web", 1)}, 0, []string{"compute.a", "compute.b"}
	n.placement.Cloud.Evacuations = []api.Evacuation{{ID: "f", Name: "a", State: api.Evicting}}
	if err := h.evacuateAll(t.Context()); err == nil || len(n.actions) > 0 {
		t.Fatalf("requested %v, which the broker would drop: %v", n.actions, err)
	}
	n.disconnected = n.disconnected[:1]
	var times []int
	for second := 0; second <= 200; second += 5 {
		if err := h.evacuateAll(t.Context()); err != nil {
			t.Fatal(err)
		}
		if len(n.actions) > len(times) {
			times = append(times, second)
		}
		n.now = n.now.Add(5 * time.Second)
	}
	if want := []int{0, 5, 15, 35, 75, 135, 195}; !slices.Equal(times, want) {
		t.Errorf("requested it after %v s, want %v", times, want)
	}
}

// TestUnansweredEvacuation does not repeat a request that nova may still be processing.
func TestUnansweredEvacuation(t *testing.T) {
	n, h, c := newFakeNova(0, 6), &Controller{Placed: placed}, controller().Config
	n.attach(t, &h.Host, "controller-0")
	c.Ceph, h.evacuator.config = &spec.Ceph{}, c
	n.servers, n.disks["web_disk"], n.slow = []server{vm("web", 1)}, 0, true
	n.placement.Cloud.Evacuations = []api.Evacuation{{ID: "f", Name: "a", State: api.Evicting}}
	var times []int
	for second := 0; second <= 130; second += 2 {
		if err := h.evacuateAll(t.Context()); errors.Is(err, errUnanswered) {
			times = append(times, second)
		} else if err != nil {
			t.Fatal(err)
		}
		n.now = n.now.Add(2 * time.Second)
	}
	if want := []int{0, 60, 120}; !slices.Equal(times, want) || len(n.actions) != len(want) {
		t.Errorf("requested %v after %v s, want %v", n.actions, times, want)
	}
}

// TestAbsentChassis deletes a chassis once for each absence, as soon as the database responds.
func TestAbsentChassis(t *testing.T) {
	n, h := newFakeNova(), &Controller{Placed: placed}
	n.attach(t, &h.Host, "controller-0")
	h.evacuator.config = controller().Config
	for i, c := range []struct {
		absent, broken string
		deletions      int
	}{{"a", "ovn-sbctl", 0}, {"a", "", 1}, {"a", "", 1}, {"", "", 1}, {"a", "", 2}} {
		n.placement.Cloud.Absent, n.broken = strings.Fields(c.absent), c.broken
		err := h.evacuateAll(t.Context())
		deletions := strings.Count(strings.Join(n.ran, "\n"), "chassis-del a")
		if (err != nil) != (c.broken != "") || deletions != c.deletions {
			t.Errorf("round %d ran %q: %v", i, n.ran, err)
		}
	}
}

// TestSourceFailsAtTheEndOfAMigration leaves the VM on the target, while nova has it on the source.
func TestSourceFailsAtTheEndOfAMigration(t *testing.T) {
	n, source, target, c := newFakeNova(), &Compute{}, &Compute{}, controller().Config
	n.attach(t, &source.Host, "a")
	n.attach(t, &target.Host, "b")
	source.Join = func(context.Context, api.CredentialRequest) (*api.Credentials, error) { return nil, nil }
	c.Ceph, n.servers, n.disks["web_disk"] = &spec.Ceph{}, []server{vm("web", 1)}, 1
	n.servers[0].Task = "migrating"
	runGuest(t, &target.Host, "web", "network")
	from, _, _ := source.logIn(t.Context(), c)
	target.Notify = func(context.Context, api.Notice) error { return nil }
	if err := from.admission(t.Context()); err == nil {
		t.Error("the source starts the VM a second time")
	}
	for _, stage := range []string{"up", "evacuating", "down"} {
		if n.service.State, n.evacuating = stage, nil; stage == "evacuating" {
			n.service.State, n.evacuating = "down", []string{"web"}
		}
		ran := len(n.ran)
		err := target.compareWithNova(t.Context(), c)
		// The domain must be gone by the time that its disk is free, when the next evacuation may begin.
		removal := regexp.MustCompile(`undefine --keep-nvram web\n.*destroy web`)
		destroyed := removal.MatchString(strings.Join(n.ran, "\n"))
		if err != errUnsettled || stage == "down" && !destroyed || stage != "down" && len(n.ran) > ran {
			t.Errorf("the source is %s, and the target ran %v: %v", stage, n.ran, err)
		}
	}
	n.disks["web_disk"] = 0
	if err := from.admission(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestPartialRecords has the responses of nova while its cell is down. They would show a VM that is on no host, and a
// hypervisor without VMs.
func TestPartialRecords(t *testing.T) {
	n, h, config := newFakeNova(0, 6), &Controller{Placed: placed}, controller().Config
	n.attach(t, &h.Host, "controller-0")
	h.evacuator.config = config
	n.servers, n.service = []server{{ID: "web", Status: "UNKNOWN"}}, computeService{Status: "UNKNOWN"}
	n.placement.Cloud.Evacuations = []api.Evacuation{{ID: "f", Name: "a", State: api.Evicting}}
	if err := h.evacuateAll(t.Context()); !errors.Is(err, ErrCellDown) || len(h.evacuator.finished) > 0 {
		t.Errorf("the evacuation has finished %v: %v", h.evacuator.finished, err)
	}
	_, c, err := h.logIn(t.Context(), config)
	if err == nil {
		_, err = c.server(t.Context(), "web")
	}
	if !errors.Is(err, ErrCellDown) {
		t.Errorf("a VM: %v", err)
	}
}
