package spec

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Resources divides a host's CPUs and memory between the platform (system services, Roost and the control plane) and
// workloads.
type Resources struct {
	// CPU reserves CPUs for the platform and for VMs. A change takes effect at the next boot.
	CPU CPUAllocation `json:"processors,omitzero" title:"CPUs"` // frozen: JSON name
	// HugePages reserves memory as huge pages. A change takes effect at the next boot.
	HugePages []HugePages `json:"hugePages,omitempty" title:"Huge pages"`
	// Memory divides the memory of a host that runs both VMs and pods. A change takes effect immediately.
	Memory Memory `json:"memory,omitzero" title:"Memory"`
}

// Memory divides the memory of a host that runs both VMs and pods. Neither can use the other's share.
type Memory struct {
	// Machines is the memory for VMs in MiB. Pods get the rest, after the platform's share. If unset, each gets half.
	Machines int `json:"machines,omitempty" minimum:"0" example:"16384"`
}

// platformMemory is the MiB reserved for the platform, which includes the components' control planes. storageMemory is
// the part of it that covers a small Ceph cluster; a larger one takes more.
const (
	platformMemory = 3072
	storageMemory  = 1024
)

// Shares divides total MiB between VMs and pods. storage is the MiB that Ceph needs on the host.
func (m Memory) Shares(total, storage int) (machines, pods int) {
	free := max(total-platformMemory-max(storage-storageMemory, 0), 0)
	machines = free / 2
	if m.Machines > 0 {
		machines = min(m.Machines, free)
	}
	return machines, free - machines
}

// The automatic overhead: the MiB that the control planes need beyond platformMemory, and the part of the memory of
// VMs that QEMU and librbd take. The latter is 186 MiB for a VM of 2 GiB.
const (
	controlPlaneMemory = 2048
	emulatorDivisor    = 12
)

// Overhead returns the MiB of a host's share for VMs that nova must not offer. A small controller gives up at most a
// quarter for the control plane, so that it can still run VMs. An empty setting counts as auto.
func (o OpenStack) Overhead(share int, controller bool) (overhead int) {
	if sizeSyntax.MatchString(o.MemoryOverhead) {
		return min(int(parseSize(o.MemoryOverhead)>>20), share)
	}
	if controller {
		overhead = min(controlPlaneMemory, share/4)
	}
	return overhead + (share-overhead)/emulatorDivisor
}

func (o OpenStack) validateOverhead() error {
	if size := o.MemoryOverhead; size != "" && size != AutoMemory && !sizeSyntax.MatchString(size) {
		return fmt.Errorf("cannot use memoryOverhead %q for OpenStack: want auto, or whole MiB or GiB, such as 6GiB",
			size)
	}
	return nil
}

// CPUAllocation assigns a host's logical CPUs to the platform and to VMs.
type CPUAllocation struct {
	// Platform is the CPU list for system services and interrupts, which then stay off all other CPUs. It must include
	// CPU 0. If empty, nothing is pinned.
	Platform CPUs `json:"platform,omitempty" example:"0-1"`
	// Machines is the CPU list for VMs; pods get the rest. It requires platform. If empty, VMs and pods share the CPUs
	// that the platform leaves.
	Machines CPUs `json:"machines,omitempty" example:"4-7,12"`
	// Isolate also takes the timer tick, RCU callbacks and managed interrupts off all CPUs but the platform's.
	// Exclusive CPUs of pods are then entire cores. It requires platform, and a kernel add-on for that list in the
	// release.
	Isolate bool `json:"isolate,omitempty"`
}

// HugePages reserves huge pages of one size.
type HugePages struct {
	// Size is the page size.
	Size string `json:"size" enum:"2Mi,1Gi" example:"2Mi"`
	// Count is the number of pages.
	Count int `json:"count" minimum:"1" maximum:"16777216" example:"512"`
	// Node is the NUMA node. If unset, the pages are spread over all nodes.
	Node *int `json:"node,omitempty" minimum:"0" maximum:"1023"`
}

// CPUs is a set of logical CPUs in the list format of cpuset(7), such as 0-3,8.
type CPUs string

// maxCPU is the highest CPU number that Debian's amd64 kernels support.
const maxCPU = 8191

// UnmarshalJSON also accepts a bare number, which is how a single CPU is written in YAML.
func (c *CPUs) UnmarshalJSON(b []byte) error {
	if _, err := strconv.ParseUint(string(b), 10, 16); err == nil {
		*c = CPUs(b)
		return nil
	}
	return json.Unmarshal(b, (*string)(c))
}

// Numbers returns the CPUs in ascending order.
func (c CPUs) Numbers() ([]int, error) {
	var list []int
	seen := map[int]bool{}
	for _, part := range strings.Split(string(c), ",") {
		low, high, isRange := strings.Cut(part, "-")
		if !isRange {
			high = low
		}
		first, err := cpuNumber(low)
		if err != nil {
			return nil, fmt.Errorf("cannot use CPUs %q: %v", string(c), err)
		}
		last, err := cpuNumber(high)
		if err != nil {
			return nil, fmt.Errorf("cannot use CPUs %q: %v", string(c), err)
		}
		if last < first {
			return nil, fmt.Errorf("cannot use CPUs %q: %s ends before it begins", string(c), part)
		}
		for n := first; n <= last; n++ {
			if seen[n] {
				return nil, fmt.Errorf("cannot use CPUs %q: %d is listed twice", string(c), n)
			}
			seen[n] = true
			list = append(list, n)
		}
	}
	slices.Sort(list)
	return list, nil
}

func cpuNumber(text string) (int, error) {
	n, err := strconv.ParseUint(text, 10, 16)
	switch {
	case err != nil || text[0] == '+':
		return 0, fmt.Errorf("%q is not a CPU number; want a list such as 0-3,8", text)
	case n > maxCPU:
		return 0, fmt.Errorf("no machine has a CPU %d", n)
	}
	return int(n), nil
}

// Bytes returns the size of one page.
func (h *HugePages) Bytes() (int64, error) {
	switch h.Size {
	case "2Mi":
		return 2 << 20, nil
	case "1Gi":
		return 1 << 30, nil
	}
	return 0, fmt.Errorf("cannot use huge pages of size %q: want 2Mi or 1Gi", h.Size)
}

// Where returns the NUMA node as a phrase for messages, or "" if the pages are spread over all nodes.
func (h *HugePages) Where() string {
	if h.Node == nil {
		return ""
	}
	return fmt.Sprintf(" on NUMA node %d", *h.Node)
}

// maxPages is more than any machine can hold, yet small enough that sums do not overflow.
const maxPages = 1 << 24

// Validate checks everything that does not depend on the host's hardware.
func (r *Resources) Validate() error {
	if r.CPU.Platform != "" {
		list, err := r.CPU.Platform.Numbers()
		if err != nil {
			return err
		}
		if list[0] != 0 {
			return fmt.Errorf("cannot reserve CPUs %q for the platform: include CPU 0, to which the kernel and its clock are bound", string(r.CPU.Platform))
		}
	}
	if r.CPU.Machines != "" {
		if r.CPU.Platform == "" {
			return fmt.Errorf("cannot reserve CPUs %q for VMs: reserve CPUs for the platform too, or it runs on them", string(r.CPU.Machines))
		}
		if _, err := (r.CPU.Platform + "," + r.CPU.Machines).Numbers(); err != nil {
			return fmt.Errorf("cannot reserve CPUs %q for VMs beside the platform's: %v",
				string(r.CPU.Machines), err)
		}
	}
	if err := r.CPU.validateIsolation(); err != nil {
		return err
	}
	if r.Memory.Machines < 0 {
		return fmt.Errorf("cannot reserve %d MiB of memory for VMs", r.Memory.Machines)
	}
	for i, h := range r.HugePages {
		if _, err := h.Bytes(); err != nil {
			return err
		}
		if h.Count < 1 || h.Count > maxPages {
			return fmt.Errorf("cannot reserve %d huge pages of %s: want 1 to %d", h.Count, h.Size, maxPages)
		}
		if h.Node != nil && (*h.Node < 0 || *h.Node > 1023) {
			return fmt.Errorf("cannot reserve huge pages of %s%s: no such node", h.Size, h.Where())
		}
		for _, other := range r.HugePages[:i] {
			if other.Size == h.Size && (h.Node == nil || other.Node == nil || *h.Node == *other.Node) {
				return fmt.Errorf("cannot reserve huge pages of %s twice: name each NUMA node once, or none", h.Size)
			}
		}
	}
	return nil
}

// ParseHugePages parses the command-line form: SIZE=COUNT, or SIZE=COUNT@NODE for one NUMA node.
func ParseHugePages(text string) (*HugePages, error) {
	size, rest, ok := strings.Cut(text, "=")
	count, node, numa := strings.Cut(rest, "@")
	pages, err := strconv.Atoi(count)
	if !ok || err != nil {
		return nil, fmt.Errorf("cannot use huge pages %q: want SIZE=COUNT or SIZE=COUNT@NODE, for example 2Mi=512", text)
	}
	out := &HugePages{Size: size, Count: pages}
	if numa {
		n, err := strconv.Atoi(node)
		if err != nil {
			return nil, fmt.Errorf("cannot use huge pages %q: %q is not a NUMA node", text, node)
		}
		out.Node = &n
	}
	return out, nil
}
