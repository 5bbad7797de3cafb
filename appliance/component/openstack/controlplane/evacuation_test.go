package controlplane

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

func TestEvacuation(t *testing.T) {
	n := novatest.New(0, 6)
	h := &Agent{Placed: openstacktest.Placed}
	c := openstacktest.Controller().Config
	n.Attach(t, &h.Part, "controller-0")
	h.evacuator.config = c
	c.Ceph = &spec.Ceph{}
	n.Servers = []nova.Server{novatest.VM("huge", 9), novatest.VM("local", 1), novatest.VM("open", 1),
		novatest.VM("paused", 1), novatest.VM("scratch", 1), novatest.VM("web", 1)}
	n.Servers[3].State = "paused"
	n.Servers[4].Flavor.Ephemeral = 1
	n.Servers = append(n.Servers, novatest.VM("lost", 1))
	n.Servers[6].Image = ""
	n.Servers[6].Volumes = []struct{ ID string }{{"v"}}
	n.Disks = map[string]int{"huge_disk": 0, "open_disk": 1, "paused_disk": 0, "scratch_disk": 0, "web_disk": 0}
	n.Placement.Cloud.Evacuations = []api.Evacuation{{ID: "f", Name: "a", State: api.Evicting}}
	round := func() {
		if err := h.evacuateAll(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	round()
	n.Evacuating = []string{"paused", "web"}
	round()
	if got := strings.Join(n.Actions, ", "); got != "os-resetState paused, evacuate paused, evacuate web" ||
		!n.Service.ForcedDown {
		t.Errorf("requested %s of %+v", got, n.Service)
	}
	f := openstacktest.NewFaults()
	want := ""
	for _, s := range [][2]string{{"huge", nova.NoRoom}, {"local", "it has a local disk"},
		{"lost", deployment.ErrLostDisk.Error()},
		{"open", inUse}, {"scratch", "it has a local disk"}} {
		want += fmt.Sprintf("critical machine-stranded openstack/machine/%s: virtual machine %[1]s stays on the lost "+
			"host a: %s\n", s[0], s[1])
	}
	if err := h.findStranded(t.Context(), c, f); err != nil || componenttest.Lines(t, f.Conditions()) != want {
		t.Errorf("got %v, %v", f.Conditions(), err)
	}
	n.Placement.Cloud.Evacuations[0].State = api.Lifting
	n.Actions = nil
	n.Disks["open_disk"] = 0
	for _, active := range [][]string{{"web"}, nil} {
		n.Evacuating = active
		round()
		if len(n.Actions) > 0 || (len(h.evacuator.finished) == 1) != (active == nil) {
			t.Errorf("for the returning host it requested %v, and finished %v during %v", n.Actions,
				h.evacuator.finished, active)
		}
	}
}

// TestEvacuationAfterFailover waits for the targets to reconnect to the new broker, and retries with backoff.
func TestEvacuationAfterFailover(t *testing.T) {
	n := novatest.New(0, 6)
	h := &Agent{Placed: openstacktest.Placed}
	c := openstacktest.Controller().Config
	n.Attach(t, &h.Part, "controller-0")
	h.evacuator.config = c
	c.Ceph = &spec.Ceph{}
	n.Servers = []nova.Server{novatest.VM("web", 1)}
	n.Disks["web_disk"] = 0
	n.Disconnected = []string{"compute.a", "compute.b"}
	n.Placement.Cloud.Evacuations = []api.Evacuation{{ID: "f", Name: "a", State: api.Evicting}}
	if err := h.evacuateAll(t.Context()); err == nil || len(n.Actions) > 0 {
		t.Fatalf("requested %v, which the broker would drop: %v", n.Actions, err)
	}
	n.Disconnected = n.Disconnected[:1]
	var times []int
	for second := 0; second <= 200; second += 5 {
		if err := h.evacuateAll(t.Context()); err != nil {
			t.Fatal(err)
		}
		if len(n.Actions) > len(times) {
			times = append(times, second)
		}
		n.Now = n.Now.Add(5 * time.Second)
	}
	if want := []int{0, 5, 15, 35, 75, 135, 195}; !slices.Equal(times, want) {
		t.Errorf("requested it after %v s, want %v", times, want)
	}
}

// TestUnansweredEvacuation does not repeat a request that nova may still be processing.
func TestUnansweredEvacuation(t *testing.T) {
	n := novatest.New(0, 6)
	h := &Agent{Placed: openstacktest.Placed}
	c := openstacktest.Controller().Config
	n.Attach(t, &h.Part, "controller-0")
	h.evacuator.config = c
	c.Ceph = &spec.Ceph{}
	n.Servers = []nova.Server{novatest.VM("web", 1)}
	n.Disks["web_disk"] = 0
	n.Slow = true
	n.Placement.Cloud.Evacuations = []api.Evacuation{{ID: "f", Name: "a", State: api.Evicting}}
	var times []int
	for second := 0; second <= 130; second += 2 {
		if err := h.evacuateAll(t.Context()); errors.Is(err, errUnanswered) {
			times = append(times, second)
		} else if err != nil {
			t.Fatal(err)
		}
		n.Now = n.Now.Add(2 * time.Second)
	}
	if want := []int{0, 60, 120}; !slices.Equal(times, want) || len(n.Actions) != len(want) {
		t.Errorf("requested %v after %v s, want %v", n.Actions, times, want)
	}
}

// TestAbsentChassis deletes a chassis once for each absence, as soon as the database responds.
func TestAbsentChassis(t *testing.T) {
	n := novatest.New()
	h := &Agent{Placed: openstacktest.Placed}
	n.Attach(t, &h.Part, "controller-0")
	h.evacuator.config = openstacktest.Controller().Config
	for i, c := range []struct {
		absent, broken string
		deletions      int
	}{{"a", "ovn-sbctl", 0}, {"a", "", 1}, {"a", "", 1}, {"", "", 1}, {"a", "", 2}} {
		n.Placement.Cloud.Absent = strings.Fields(c.absent)
		n.Broken = c.broken
		err := h.evacuateAll(t.Context())
		deletions := strings.Count(strings.Join(n.Ran, "\n"), "chassis-del a")
		if (err != nil) != (c.broken != "") || deletions != c.deletions {
			t.Errorf("round %d ran %q: %v", i, n.Ran, err)
		}
	}
}

// TestPartialRecords has the responses of nova while its cell is down. They would show a VM that is on no host, and a
// hypervisor without VMs.
func TestPartialRecords(t *testing.T) {
	n := novatest.New(0, 6)
	h := &Agent{Placed: openstacktest.Placed}
	config := openstacktest.Controller().Config
	n.Attach(t, &h.Part, "controller-0")
	h.evacuator.config = config
	n.Servers = []nova.Server{{ID: "web", Status: "UNKNOWN"}}
	n.Service = nova.ComputeService{Status: "UNKNOWN"}
	n.Placement.Cloud.Evacuations = []api.Evacuation{{ID: "f", Name: "a", State: api.Evicting}}
	if err := h.evacuateAll(t.Context()); !errors.Is(err, openstack.ErrCellDown) || len(h.evacuator.finished) > 0 {
		t.Errorf("the evacuation has finished %v: %v", h.evacuator.finished, err)
	}
	_, c, err := h.logIn(t.Context(), config)
	if err == nil {
		_, err = c.Server(t.Context(), "web")
	}
	if !errors.Is(err, openstack.ErrCellDown) {
		t.Errorf("a VM: %v", err)
	}
}
