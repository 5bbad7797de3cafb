package hypervisor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

func enableDPDK(c *spec.Config) {
	c.OpenStack.DPDK = &spec.DPDK{CPUs: "1-2"}
	c.Devices = spec.Devices{{Name: "uplink", PCI: "0000:03:00.0", For: spec.ForSwitch, Physical: "plant"}}
}

// provideDPDK gives a host the program, and huge pages on the first and the last of three NUMA nodes.
func provideDPDK(t *testing.T, h *deployment.Part) {
	openstacktest.WriteFile(t, h.Root, dpdkProgram, "")
	openstacktest.WriteFile(t, h.Root, "sys/module/openvswitch/refcnt", "0")
	for node, counts := range [][2]int{{512, 0}, {511, 0}, {4096, 2}} {
		for i, size := range []int{2048, 1048576} {
			file := fmt.Sprintf("sys/devices/system/node/node%d/hugepages/hugepages-%dkB/nr_hugepages", node, size)
			openstacktest.WriteFile(t, h.Root, file, fmt.Sprintln(counts[i]))
		}
	}
}

func TestDPDK(t *testing.T) {
	_, h, c := deviceHost(t)
	enableDPDK(c)
	for _, want := range []string{"openstack-dpdk.yaml", "roost host restart a"} {
		if err := applySteps(t.Context(), h.Steps(c)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		openstacktest.WriteFile(t, h.Root, dpdkProgram, "")
	}
	provideDPDK(t, &h.Part)
	for range 2 { // its removal waits for the next boot
		file := render(t, h, c)
		openstacktest.WantLines(t, file(deployment.UnitDir+"/"+UnitSwitchDatabase), `datapath-type=\"netdev\"`,
			`dpdk-init=\"true\"`,
			`dpdk-socket-mem=\"1024,0,1024\"`, `pmd-cpu-mask=\"0x6\"`)
		openstacktest.WantLines(t, file(deployment.UnitDir+"/"+UnitSwitch), "ExecStart=@/"+dpdkProgram,
			"Slice=dpdk.slice\nCPUAffinity=0\n")
		openstacktest.WantLines(t, file(deployment.UnitDir+"/"+unitSwitchDevices), "/dev/vfio/7\n")
		openstacktest.WantLines(t, file(deployment.RunDir+"/nova-compute.conf"), "cpu_shared_set = 3\n",
			"reserved_huge_pages = node:0,size:2048,count:512\nreserved_huge_pages = node:2,size:1048576,count:1\n")
		c.OpenStack.DPDK = nil
	}
}

func TestDPDKWaitsForTheNextBoot(t *testing.T) {
	_, h, c := deviceHost(t)
	provideDPDK(t, &h.Part)
	file := render(t, h, c)
	units := func() string {
		return file(deployment.UnitDir+"/"+UnitSwitch) + file(deployment.UnitDir+"/"+UnitSwitchDatabase)
	}
	before := units()
	openstacktest.WriteFile(t, h.Root, switchDir+"/conf.db", "")
	enableDPDK(c)
	render(t, h, c)
	if units() != before {
		t.Errorf("the running switch changes to\n%s", units())
	}
}

// dpdkSwitch adds the options and the state of DPDK ports.
type dpdkSwitch struct {
	switches
	options, state string
}

func (s *dpdkSwitch) Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error) {
	switch i := slices.Index(args, "Interface"); {
	case i > 0 && args[i-1] == "get":
		return []byte(s.state), nil
	case i > 0:
		s.options = strings.Join(args[i+1:i+4], " ")
		args = slices.Delete(args, i-2, i+4)
	}
	return s.switches.Run(ctx, input, program, args...)
}

// TestDPDKUplink replaces the NIC that the site names with the host's device, and reports its link.
func TestDPDKUplink(t *testing.T) {
	_, h, c := deviceHost(t)
	s := &dpdkSwitch{switches: switches{bridges: map[string][]string{"phy-plant": {"eth1"}}}}
	h.Machine = s
	c.OpenStack.Physical["plant"] = "eth1"
	provideDPDK(t, &h.Part)
	enableDPDK(c)
	if err := applySteps(t.Context(), h.Steps(c), "devices", "settings", "physical networks"); err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintln(s.Ran, s.bridges["phy-plant"], s.options)
	const port = `[dpdk-0000:03:00.0] dpdk-0000:03:00.0 type=dpdk options:dpdk-devargs="0000:03:00.0"`
	if got != "["+unitSwitchDevices+"] "+port+"\n" {
		t.Errorf("got %s", got)
	}
	for state, want := range map[string]string{
		"up\n[]\n": "", "down\n[]\n": "has no carrier", "[]\n\"Error attaching device\"\n": "Error attaching device",
	} {
		s.state = state
		f := openstacktest.NewFaults()
		err := h.findUplinks(t.Context(), c, f)
		list := f.Conditions()
		if err != nil || (len(list) == 0) != (want == "") || !strings.Contains(fmt.Sprint(list), want) {
			t.Errorf("in state %q: %v, %v", state, list, err)
		}
	}
}
