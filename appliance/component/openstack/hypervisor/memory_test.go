package hypervisor

import (
	"reflect"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

func TestMemoryOverhead(t *testing.T) {
	for name, test := range map[string]struct {
		setting          string
		fits, controller bool
		share, offered   int
	}{
		"before it fits":          {"", false, true, 13312, 13312},
		"set before it fits":      {"auto", false, true, 13312, 10326},
		"a controller":            {"", true, true, 13312, 10326},
		"a large worker":          {"", true, false, 259072, 237483},
		"the smallest all-in-one": {"", true, true, 878, 605},
		"a size":                  {"6GiB", false, true, 13312, 7168},
		"none":                    {"0MiB", true, true, 13312, 13312},
		"more than there is":      {"1TiB", true, false, 13312, 0},
	} {
		c := &spec.Config{}
		c.OpenStack = &spec.OpenStack{MemoryOverhead: test.setting}
		got := test.share - openstack.MemoryOverhead(c, &api.Placement{AutoMemoryOverhead: test.fits}, test.share,
			test.controller)
		if err := c.OpenStack.Validate(nil); err != nil || got != test.offered {
			t.Errorf("%s: nova offers %d MiB, want %d: %v", name, got, test.offered, err)
		}
	}
	if (spec.OpenStack{MemoryOverhead: "6"}).Validate(nil) == nil {
		t.Error("a size without a unit is accepted")
	}
}

// TestFullHost has 16 GiB, all of whose share an older site has given to VMs.
func TestFullHost(t *testing.T) {
	n := novatest.New()
	h := &Agent{RunsWorkloads: true, RunsControlPlane: true}
	c := openstacktest.Controller().Config
	n.Attach(t, &h.Part, "a")
	n.Servers = []nova.Server{novatest.VM("db", 10240), novatest.VM("web", 3072)}
	runGuest(t, &h.Part, "db", "network")
	for state, want := range map[string]string{
		"stopped": "",
		"active": "warning hypervisor-overcommitted host/1: the VMs of controller-0 have 13312 MiB of memory, and it " +
			"has room for 10326 MiB\n",
	} {
		f := openstacktest.NewFaults()
		n.Servers[1].State = state
		if err := h.findOvercommitted(t.Context(), c, f); err != nil || componenttest.Lines(t, f.Conditions()) != want {
			t.Errorf("%s: got %v, %v", state, f.Conditions(), err)
		}
	}
	for fits, want := range map[bool]int{false: 3072, true: 16384 - 10326} {
		n.Placement.AutoMemoryOverhead = fits
		if got, err := h.withOverhead(c, 3072); err != nil || got != want {
			t.Errorf("in effect: %v; it reserves %d MiB, want %d: %v", fits, got, want, err)
		}
		host := &api.Host{Personality: "all-in-one"}
		host.Memory = 16 << 30
		if got := openstack.Offered(host, n.Placement, c, 0); got != 16384-want {
			t.Errorf("in effect: %v; the site expects it to offer %d MiB", fits, got)
		}
	}
}

func TestLoadIsReportedWhileReserveWaits(t *testing.T) {
	n := novatest.New()
	h := &Agent{RunsWorkloads: true}
	c := openstacktest.Controller().Config
	n.Attach(t, &h.Part, "a")
	n.Servers = []nova.Server{novatest.VM("web", 3072), novatest.VM("db", 10240)}
	n.Servers[1].State = "stopped"
	n.Placement.AutoOSDMemory = true
	for fits, want := range map[bool]*api.HypervisorLoad{false: {Memory: []int{10240, 3072}}, true: nil} {
		n.Placement.AutoMemoryOverhead = fits
		err := h.measureLoad(t.Context(), c, nil)
		if got := h.load.Load(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("in effect: %v; the load is %+v: %v", fits, got, err)
		}
	}
}
