package openstack

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// Function is a PCI function that the host has bound to vfio-pci.
type Function struct {
	Device  spec.Device // the entry of the configuration that yields it
	Address string
	Group   string // IOMMU group
	Netdev  string // network interface of its physical function, if that has one
}

// deviceSet has the PCI devices of a hypervisor. Only its steps have functions and dpdk.
type deviceSet struct {
	devices   spec.Devices
	functions []Function // functions of its VMs and its switch
	dpdk      *dpdk      // nil: Open vSwitch does not use DPDK in this boot
}

// devicesStep returns the step that adds the functions to the plan. It precedes nova-compute, which resumes VMs when it
// starts. A device that the host cannot bind has an alarm, and is omitted.
func (h *Compute) devicesStep(b *computeReconciler, c *spec.Config, running bool) component.Step {
	return component.Step{
		Name: "devices", Limit: 6 * time.Minute, Serves: func(context.Context) bool { return running },
		Check: func(context.Context) error {
			vms, vmErr := h.Functions(c, spec.ForVMs)
			uplinks, err := h.Functions(c, spec.ForSwitch)
			b.functions = append(vms, uplinks...)
			return cmp.Or(vmErr, err)
		},
	}
}

func (s *deviceSet) functionsFor(owner spec.Owner) []Function {
	return slices.DeleteFunc(slices.Clone(s.functions), func(f Function) bool { return f.Device.For != owner })
}

// deviceTag is the key by which an alias selects functions. The image's nova accepts it (recipes/parts/openstack.yaml).
const deviceTag = "roost_device"

// declaredSpec is the extra spec that lists the declared ones, so that a removed declaration is noticed.
const declaredSpec = "roost:declared" // frozen: stored in flavors

// extraSpecs returns the extra specs of a declared flavor.
func extraSpecs(devices map[string]int, hugePages string, dedicated bool) map[string]string {
	specs := map[string]string{}
	var requests []string
	for _, name := range slices.Sorted(maps.Keys(devices)) {
		requests = append(requests, fmt.Sprintf("%s:%d", name, devices[name]))
	}
	if len(requests) > 0 {
		specs["pci_passthrough:alias"] = strings.Join(requests, ",")
	}
	if hugePages != "" {
		specs["hw:mem_page_size"] = strings.TrimSuffix(hugePages, "i") + "B" // nova's units are binary
	}
	if dedicated {
		specs["hw:cpu_policy"] = "dedicated"
	}
	if len(specs) > 0 {
		specs[declaredSpec] = strings.Join(slices.Sorted(maps.Keys(specs)), ",")
	}
	return specs
}

// hasExtraSpecs reports whether a flavor has the declared extra specs. It ignores those that an admin has added.
func hasExtraSpecs(have, want map[string]string) bool {
	for key, value := range want {
		if have[key] != value {
			return false
		}
	}
	return have[declaredSpec] == want[declaredSpec]
}

// scheduling returns the settings of nova's scheduler for devices and NUMA nodes.
func (p controlPlane) scheduling() (filters, workarounds section) {
	if !p.spec.SRIOV && !p.spec.HasPinnedFlavors() {
		return section{}, section{}
	}
	const list = "ComputeFilter,ComputeCapabilitiesFilter,ImagePropertiesFilter,ServerGroupAntiAffinityFilter," +
		"ServerGroupAffinityFilter,PciPassthroughFilter,NUMATopologyFilter" // nova's defaults, and the last two
	filters = section{"filter_scheduler", []string{"enabled_filters", list}}
	// It would otherwise pin VMs to the shared CPUs of a host that has no dedicated ones.
	return filters, section{"workarounds", []string{"disable_fallback_pcpu_query", "true"}}
}

// pci returns an alias for each device that a flavor names, and the functions that nova may give to VMs. Functions are
// listed one by one, because the address of a device would offer that too. Those of a physical network have no name, so
// that no flavor bypasses neutron.
func (p plan) pci(functions []Function) (s section) {
	add := func(key string, value map[string]string) {
		text, _ := json.Marshal(value) // only strings
		s = section{"pci", append(s.values, key, string(text))}
	}
	names := map[string]int{}
	for _, f := range p.spec.Flavors {
		maps.Copy(names, f.Devices)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		add("alias", map[string]string{"name": name, deviceTag: name})
	}
	for _, f := range functions {
		tag, value := deviceTag, f.Device.Name
		if f.Device.Physical != "" {
			tag, value = "physical_network", f.Device.Physical
		}
		add("device_spec", map[string]string{"address": f.Address, "managed": "no", tag: value})
	}
	return s
}

const sriovConf = runDir + "/neutron-sriov.conf"

// sriovAgent returns the configuration of the agent that sets the link state and spoof check of SR-IOV ports.
func (p hypervisor) sriovAgent() component.File {
	var mappings []string
	for _, f := range p.functionsFor(spec.ForVMs) {
		if f.Device.Physical != "" && f.Netdev != "" {
			mappings = append(mappings, f.Device.Physical+":"+f.Netdev)
		}
	}
	return settings("neutron-sriov.conf",
		section{"DEFAULT", []string{"transport_url", p.transportURL(), "state_path", "/var/lib/neutron",
			"host", p.node}},
		section{"sriov_nic", []string{"physical_device_mappings", strings.Join(slices.Compact(mappings), ",")}},
		// The privsep helper inherits the unit's capability, instead of using sudo.
		section{"agent", []string{"root_helper", "/usr/bin/env"}},
		section{"privsep_link", []string{"capabilities", "CAP_NET_ADMIN"}},
		section{"oslo_concurrency", []string{"lock_path", "/var/lib/neutron/tmp"}})
}

func sriovUnit() service {
	return service{
		name: unitSRIOV, description: "OpenStack, SR-IOV ports", user: "neutron",
		exec: []string{"/usr/bin/neutron-sriov-nic-agent", "--config-file=%d/neutron-sriov.conf"},
		keys: []string{sriovConf}, writes: stateOf("neutron"),
		lines: append([]string{"Type=exec", "WorkingDirectory=" + homeOf("neutron"), lowMemoryEnv},
			capabilities(true, "CAP_NET_ADMIN")...),
	}
}
