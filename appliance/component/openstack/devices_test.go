package openstack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component"
	"roost/appliance/spec"
)

func parseCloud(t *testing.T, text string) (o spec.OpenStack) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		t.Fatal(err)
	}
	return o
}

// deviceHost returns a hypervisor with a GPU and two SR-IOV ports, whose devices are bound.
func deviceHost(t *testing.T) (*fakeNova, *Compute, *spec.Config) {
	n, h, c := newFakeNova(0), &Compute{RunsWorkloads: true, Placed: placed}, controller().Config
	n.attach(t, &h.Host, "a")
	n.placement.Cloud = nil
	*c.OpenStack = parseCloud(t, cloudWithDevices)
	c.CPU = spec.CPUAllocation{Platform: "0", Machines: "1-7"}
	c.Devices = spec.Devices{
		{Name: "gpu", PCI: "0000:01:00.0", For: spec.ForVMs},
		{Name: "ports", PCI: "0000:02:00.0", For: spec.ForVMs, Functions: 2, Physical: "plant"},
	}
	h.Functions = func(c *spec.Config, owner spec.Owner) (list []Function, _ error) {
		for _, d := range c.Devices.For(owner) {
			if d.Functions == 0 {
				list = append(list, Function{Device: d, Address: d.PCI, Group: "7"})
			}
			for i := range d.Functions {
				list = append(list, Function{Device: d, Address: fmt.Sprint("0000:02:10.", i), Netdev: "eth2"})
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
func render(t *testing.T, h *Compute, c *spec.Config) func(name string) string {
	t.Helper()
	if err := applySteps(t.Context(), h.Steps(c), "devices", "settings"); err != nil {
		t.Fatal(err)
	}
	return func(name string) string {
		text, _ := os.ReadFile(filepath.Join(h.Root, name)) // it is then empty
		return string(text)
	}
}

func wantLines(t *testing.T, text string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(text, line) {
			t.Errorf("%q is missing in\n%s", line, text)
		}
	}
}

func TestDevicesOfVMs(t *testing.T) {
	_, h, c := deviceHost(t)
	const alias = `alias = {"name":"gpu","roost_device":"gpu"}` + "\n"
	file := render(t, h, c)
	wantLines(t, file(runDir+"/nova-compute.conf"), "cpu_shared_set = 1,2,3\ncpu_dedicated_set = 4-7\n", alias+
		`device_spec = {"address":"0000:01:00.0","managed":"no","roost_device":"gpu"}
device_spec = {"address":"0000:02:10.0","managed":"no","physical_network":"plant"}
device_spec = {"address":"0000:02:10.1","managed":"no","physical_network":"plant"}
[`)
	wantLines(t, file(sriovConf), "physical_device_mappings = plant:eth2\n")
	wantLines(t, file(unitDir+"/"+unitLibvirt), "After=dev-hugepages1G.mount\n")
}

// cloudWithDevices is the JSON of settings with SR-IOV, and with a flavor that has a GPU, huge pages and dedicated
// CPUs.
const cloudWithDevices = `{"sriov": true, "physical": {"plant": ""}, "dedicatedCPUs": "4-7", "flavors":
		{"big": {"cpus": 2, "memory": 2048, "devices": {"gpu": 1}, "hugePages": "2Mi", "dedicated": true}}}`

func TestSchedulingOfDevices(t *testing.T) {
	const alias = `alias = {"name":"gpu","roost_device":"gpu"}` + "\n"
	control := plan{spec: new(parseCloud(t, cloudWithDevices)).Defaults()}
	checkUnits(t, control)
	files := controlPlane{&control}.files()
	text := func(name string) string {
		return files[slices.IndexFunc(files, func(f component.File) bool { return filepath.Base(f.Path) == name })].Text
	}
	wantLines(t, text("nova.conf"), alias, ",PciPassthroughFilter,NUMATopologyFilter\n", "fallback_pcpu_query = true")
	wantLines(t, text("neutron.conf"), "mechanism_drivers = ovn,sriovnicswitch\n", "vhost_sock_dir = "+vhostDir)
	wantLines(t, text(unitRPC), "neutron-rpc-server")
}

// TestNoDevices checks that a site without these settings has nothing that would restart a service.
func TestNoDevices(t *testing.T) {
	p := someHypervisor()
	for _, f := range append(p.files(), predictControlPlane(p.plan).files()...) {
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
	h.Functions = func(*spec.Config, spec.Owner) ([]Function, error) { return nil, unbound }
	if err := applySteps(t.Context(), h.Steps(c), "devices", "settings"); !errors.Is(err, unbound) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(filepath.Join(h.Root, runDir, "nova-compute.conf")); err == nil {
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
		if _, runs := n.running[unitSRIOV]; err != nil || runs != wanted || (file(sriovConf) != "") != wanted {
			t.Errorf("with ports: %v, it runs: %v, %v", wanted, runs, err)
		}
	}
}

func TestRestartNamesVMsWithDevices(t *testing.T) {
	for _, device := range []string{"<hostdev type='pci'/>", "<interface type='hostdev'/>"} {
		for _, ceph := range []bool{true, false} {
			n, h := newFakeNova(0, 5), &Compute{RunsWorkloads: true, Placed: placed}
			n.attach(t, &h.Host, "a")
			n.servers, n.placement.Cloud.Ceph = []server{vm("db", 1)}, ceph
			writeFile(t, h.Root, guestsDir+"/db.xml", "<domstatus><domain><name>db</name><uuid>db</uuid><devices>"+
				"<disk type='file'/>"+device+"</devices></domain></domstatus>")
			c := controller().Config
			impact, err := h.Stop(t.Context(), c)
			const want = "[virtual machines db (it has a PCI device)]"
			if err != nil || fmt.Sprint(impact.Workloads) != want {
				t.Errorf("%s: got %+v, %v", device, impact, err)
			}
			left, err := h.Drain(t.Context(), c, false)
			if err != nil || fmt.Sprint(left) != "[virtual machine db is shutting down]" || len(n.actions) > 0 {
				t.Errorf("%s: a lock waits for %v after %v: %v", device, left, n.actions, err)
			}
		}
	}
}

// TestFlavorSpecs declares one flavor in several ways. An admin's own extra specs are no reason to replace it.
func TestFlavorSpecs(t *testing.T) {
	flavor := object{"id": "1", "name": "app", "vcpus": 1, "ram": 1024, "disk": 0,
		"extra_specs": object{"hw:cpu_policy": "dedicated"}}
	client := serveCloud(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		var body object
		_ = json.NewDecoder(r.Body).Decode(&body) // only a POST has one
		switch r.Method + " " + strings.TrimPrefix(r.URL.Path, "/v2.1/") {
		case "GET flavors/detail":
			body = object{"flavors": []object{flavor}}
		case "DELETE flavors/1":
			delete(flavor, "extra_specs")
			w.WriteHeader(http.StatusAccepted)
		case "POST flavors":
			body = object{"flavor": flavor}
		case "POST flavors/1/os-extra_specs":
			flavor["extra_specs"] = body["extra_specs"]
		}
		_ = json.NewEncoder(w).Encode(body) // the client reports it
	})
	for _, test := range []struct{ fields, want string }{
		{``, "map[hw:cpu_policy:dedicated]"},
		{`, "devices": {"qat": 2, "gpu": 1}, "hugePages": "1Gi"`, "map[hw:mem_page_size:1GB " +
			"pci_passthrough:alias:gpu:1,qat:2 roost:declared:hw:mem_page_size,pci_passthrough:alias]"},
		{`, "dedicated": true`, "map[hw:cpu_policy:dedicated roost:declared:hw:cpu_policy]"},
		{``, "<nil>"},
	} {
		declared := parseCloud(t, `{"flavors": {"app": {"cpus": 1, "memory": 1024`+test.fields+`}}}`)
		for _, act := range []bool{true, false} {
			c := &configurator{Session: client, plan: plan{spec: declared, address: "10.0.0.2"}, act: act}
			if err := c.flavors(t.Context()); err != nil || fmt.Sprint(flavor["extra_specs"]) != test.want {
				t.Errorf("%s: got %v, %v", test.fields, flavor["extra_specs"], err)
			}
		}
	}
}
