package controlplane

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/component/openstack/oslo"
)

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
func (l layout) scheduling() (filters, workarounds oslo.Section) {
	if !l.Spec.SRIOV && !l.Spec.HasPinnedFlavors() {
		return oslo.Section{}, oslo.Section{}
	}
	const list = "ComputeFilter,ComputeCapabilitiesFilter,ImagePropertiesFilter,ServerGroupAntiAffinityFilter," +
		"ServerGroupAffinityFilter,PciPassthroughFilter,NUMATopologyFilter" // nova's defaults, and the last two
	filters = oslo.NewSection("filter_scheduler", "enabled_filters", list)
	// It would otherwise pin VMs to the shared CPUs of a host that has no dedicated ones.
	return filters, oslo.NewSection("workarounds", "disable_fallback_pcpu_query", "true")
}
