package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component"
	"roost/appliance/component/openstack/controlplane"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// deviceHost returns a hypervisor with a GPU and two SR-IOV ports, whose devices are bound.
func deviceHost(t *testing.T) (*novatest.Cloud, *Agent, *spec.Config) {
	n := novatest.New(0)
	h := &Agent{RunsWorkloads: true, Placed: openstacktest.Placed}
	c := openstacktest.Controller().Config
	n.Attach(t, &h.Part, "a")
	n.Placement.Cloud = nil
	*c.OpenStack = openstacktest.ParseCloud(t, openstacktest.CloudWithDevices)
	c.CPU = spec.CPUAllocation{Platform: "0", Machines: "1-7"}
	c.Devices = spec.Devices{
		{Name: "gpu", PCI: "0000:01:00.0", For: spec.ForVMs},
		{Name: "ports", PCI: "0000:02:00.0", For: spec.ForVMs, Functions: 2, Physical: "plant"},
	}
	h.Functions = func(c *spec.Config, owner spec.Owner) (list []deployment.Function, _ error) {
		for _, d := range c.Devices.For(owner) {
			if d.Functions == 0 {
				list = append(list, deployment.Function{Device: d, Address: d.PCI, Group: "7"})
			}
			for i := range d.Functions {
				list = append(list, deployment.Function{Device: d, Address: fmt.Sprint("0000:02:10.", i),
					Netdev: "eth2"})
			}
		}
		return list, nil
	}
	return n, h, c
}

// applySteps runs the named steps of a host, wherever they are in its lanes.
func applySteps(ctx context.Context, steps []component.Step, names ...string) error {
	for _, step := range steps {
		err := applySteps(ctx, slices.Concat(step.Parallel...), names...)
		if step.Permanent || slices.Contains(names, step.Name) {
			if err = step.Check(ctx); err != nil && step.Apply != nil {
				err = step.Apply(ctx)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// render writes the settings of a hypervisor, and returns a file's text by its name.
func render(t *testing.T, h *Agent, c *spec.Config) func(name string) string {
	t.Helper()
	if err := applySteps(t.Context(), h.Steps(c), "devices", "settings"); err != nil {
		t.Fatal(err)
	}
	return func(name string) string {
		text, _ := os.ReadFile(filepath.Join(h.Root, name)) // it is then empty
		return string(text)
	}
}

func TestDevicesOfVMs(t *testing.T) {
	_, h, c := deviceHost(t)
	const alias = `alias = {"name":"gpu","roost_device":"gpu"}` + "\n"
	file := render(t, h, c)
	openstacktest.WantLines(t, file(deployment.RunDir+"/nova-compute.conf"),
		"cpu_shared_set = 1,2,3\ncpu_dedicated_set = 4-7\n", alias+
			`device_spec = {"address":"0000:01:00.0","managed":"no","roost_device":"gpu"}
device_spec = {"address":"0000:02:10.0","managed":"no","physical_network":"plant"}
device_spec = {"address":"0000:02:10.1","managed":"no","physical_network":"plant"}
[`)
	openstacktest.WantLines(t, file(sriovConf), "physical_device_mappings = plant:eth2\n")
	openstacktest.WantLines(t, file(deployment.UnitDir+"/"+unitLibvirt), "After=dev-hugepages1G.mount\n")
}

// TestNoDevices checks that a site without these settings has nothing that would restart a service.
func TestNoDevices(t *testing.T) {
	p := someHypervisor()
	for _, f := range append(p.Files(), controlplane.Predict(p.Plan).Files()...) {
		for _, word := range []string{"[pci]", "filter_scheduler", "pcpu_query", "sriov", "rpc_",
			"vhost_sock", "huge", "dpdk"} {
			if strings.Contains(f.Path+f.Text, word) {
				t.Errorf("/%s has %q", f.Path, word)
			}
		}
	}
}

func TestComputeWaitsForDevices(t *testing.T) {
	_, h, c := deviceHost(t)
	unbound := errors.New("not bound yet")
	h.Functions = func(*spec.Config, spec.Owner) ([]deployment.Function, error) { return nil, unbound }
	if err := applySteps(t.Context(), h.Steps(c), "devices", "settings"); !errors.Is(err, unbound) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(filepath.Join(h.Root, deployment.RunDir, "nova-compute.conf")); err == nil {
		t.Error("nova-compute could start without its devices")
	}
}

func TestSRIOVAgentRunsWhileConfigured(t *testing.T) {
	n, h, c := deviceHost(t)
	file := render(t, h, c)
	for _, wanted := range []bool{true, false} {
		if !wanted {
			c.Devices = c.Devices[:1]
		}
		err := applySteps(t.Context(), h.Steps(c), "start neutron-sriov", "stop neutron-sriov")
		if _, runs := n.Running[unitSRIOV]; err != nil || runs != wanted || (file(sriovConf) != "") != wanted {
			t.Errorf("with ports: %v, it runs: %v, %v", wanted, runs, err)
		}
	}
}

func TestRestartNamesVMsWithDevices(t *testing.T) {
	for _, device := range []string{"<hostdev type='pci'/>", "<interface type='hostdev'/>"} {
		for _, ceph := range []bool{true, false} {
			n := novatest.New(0, 5)
			h := &Agent{RunsWorkloads: true, Placed: openstacktest.Placed}
			n.Attach(t, &h.Part, "a")
			n.Servers = []nova.Server{novatest.VM("db", 1)}
			n.Placement.Cloud.Ceph = ceph
			openstacktest.WriteFile(t, h.Root, guestsDir+"/db.xml",
				"<domstatus><domain><name>db</name><uuid>db</uuid><devices>"+
					"<disk type='file'/>"+device+"</devices></domain></domstatus>")
			c := openstacktest.Controller().Config
			impact, err := h.Stop(t.Context(), c)
			const want = "[virtual machines db (it has a PCI device)]"
			if err != nil || fmt.Sprint(impact.Workloads) != want {
				t.Errorf("%s: got %+v, %v", device, impact, err)
			}
			left, err := h.Drain(t.Context(), c, false)
			if err != nil || fmt.Sprint(left) != "[virtual machine db is shutting down]" || len(n.Actions) > 0 {
				t.Errorf("%s: a lock waits for %v after %v: %v", device, left, n.Actions, err)
			}
		}
	}
}
