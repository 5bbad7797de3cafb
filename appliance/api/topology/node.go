package topology

import (
	"fmt"
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Limits of the kernel.
const (
	maxNodes = 1024
	maxCPUs  = 8192
)

// Node is a NUMA node.
type Node struct {
	ID        int         `json:"numa"`
	CPUSets   []CPUSet    `json:"-"`
	Memory    int64       `json:"memory"`              // bytes, including huge pages
	Regular   int64       `json:"regular"`             // bytes that are not huge pages
	HugePages []HugePages `json:"hugePages,omitempty"` // huge pages as reserved now, the smallest size first
}

// Use is the configured use of a CPU.
type Use string

// Uses of a CPU.
const (
	Platform  Use = "platform"
	VMs       Use = "vms"
	Pods      Use = "pods"
	Workloads Use = "workloads" // VMs and pods
	Shared    Use = "shared"    // the platform and workloads
)

// Title returns the users of a CPU, for display.
func (u Use) Title() string {
	return map[Use]string{
		Platform: "platform", VMs: "VMs", Pods: "pods", Workloads: "VMs and pods", Shared: "platform and workloads",
	}[u]
}

// CPUSet is the logical CPUs of one node that have the same use.
type CPUSet struct {
	NUMA int   `json:"numa"`
	Use  Use   `json:"use"`
	CPUs []int `json:"cpus"` // ascending
}

// List returns the CPUs in the list format of cpuset(7).
func (s CPUSet) List() string { return string(spec.CPUList(s.CPUs)) }

// HugePages is the huge pages of one size.
type HugePages struct {
	Size  int64 `json:"size"` // bytes of one page
	Count int   `json:"count"`
}

// Bytes returns the size of all pages.
func (h HugePages) Bytes() int64 { return h.Size * int64(h.Count) }

// String returns the number and the size of the pages, such as "512 of 2Mi".
func (h HugePages) String() string {
	size := h.Size >> 10
	unit := "Ki"
	for _, larger := range []string{"Mi", "Gi"} {
		if size >= 1024 {
			size = size >> 10
			unit = larger
		}
	}
	return fmt.Sprintf("%d of %d%s", h.Count, size, unit)
}

// nodes returns the NUMA nodes. A host that reports none has one with all CPUs and memory.
func nodes(r Records) (out []Node) {
	i := r.Inventory
	reported := i.NUMA[:min(len(i.NUMA), maxNodes)]
	if len(reported) == 0 {
		reported = []api.NUMANode{{CPUs: fmt.Sprint("0-", min(i.CPU.Threads, maxCPUs)-1), Memory: i.Memory}}
	}
	use := uses(r.Config.CPU)
	seen := map[int]bool{}
	for _, n := range reported {
		node := Node{ID: n.ID, Memory: n.Memory, Regular: n.Memory}
		byUse := map[Use][]int{}
		cpus, _ := spec.CPUs(n.CPUs).Numbers() // none if the node has only memory
		for _, cpu := range cpus {
			if !seen[cpu] {
				seen[cpu] = true
				byUse[use(cpu)] = append(byUse[use(cpu)], cpu)
			}
		}
		for _, u := range []Use{Platform, VMs, Pods, Workloads, Shared} {
			if len(byUse[u]) > 0 {
				node.CPUSets = append(node.CPUSets, CPUSet{n.ID, u, byUse[u]})
			}
		}
		for _, size := range slices.Sorted(maps.Keys(n.HugePages)) {
			pages := HugePages{size, n.HugePages[size]}
			node.HugePages = append(node.HugePages, pages)
			node.Regular = max(0, node.Regular-pages.Bytes())
		}
		out = append(out, node)
	}
	return out
}

// uses returns the use of each CPU, as [spec.CPUAllocation] defines it.
func uses(a spec.CPUAllocation) func(cpu int) Use {
	platform, _ := a.Platform.Numbers() // none if it is unset
	vms, _ := a.Machines.Numbers()
	return func(cpu int) Use {
		_, isPlatform := slices.BinarySearch(platform, cpu)
		_, isVM := slices.BinarySearch(vms, cpu)
		switch {
		case len(platform) == 0:
			return Shared
		case isPlatform:
			return Platform
		case len(vms) == 0:
			return Workloads
		case isVM:
			return VMs
		}
		return Pods
	}
}

func pendingHugePages(nodes []Node, configured []spec.HugePages) (out []string) {
	for _, want := range configured {
		size, _ := want.Bytes() // validated by the site
		have := 0
		for _, n := range nodes {
			for _, pages := range n.HugePages {
				if pages.Size == size && (want.Node == nil || *want.Node == n.ID) {
					have += pages.Count
				}
			}
		}
		if have != want.Count {
			out = append(out, fmt.Sprintf("huge pages of %s%s: %d configured, %d reserved; a change takes effect "+
				"when the host restarts", want.Size, want.Where(), want.Count, have))
		}
	}
	return out
}
