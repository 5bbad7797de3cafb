package spec

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Resources is how a host shares its processors and memory out between the platform (the system's services, Roost, the
// control plane) and what it is there for. It takes effect when the host starts.
type Resources struct {
	Processors Processors  `json:"processors,omitzero"`
	HugePages  []HugePages `json:"hugePages,omitempty"` // set aside for programs that ask for them
	Memory     Memory      `json:"memory,omitzero"`     // the one part that takes effect at once
}

// Memory says whose a host's memory is where it runs both virtual machines and pods. Neither is offered what is the
// other's.
type Memory struct {
	// MiB of virtual machines; pods have the rest of what the platform leaves. 0: both have half
	Machines int `json:"machines,omitempty"`
}

// platformMemory is what the platform has in MiB before anything is shared: the control planes of a site's clouds, and
// storageMemory of it a small storage. A larger one takes more.
const (
	platformMemory = 3072
	storageMemory  = 1024
)

// Shares divides memory of total MiB, of which the site's storage on the host needs some.
func (m Memory) Shares(total, storage int) (machines, pods int) {
	free := max(total-platformMemory-max(storage-storageMemory, 0), 0)
	machines = free / 2
	if m.Machines > 0 {
		machines = min(m.Machines, free)
	}
	return machines, free - machines
}

// Processors says whose a host's logical processors are.
type Processors struct {
	// of the platform, and of interrupts; all others are free of both. Empty: everything runs everywhere
	Platform CPUs `json:"platform,omitempty"`
	// of virtual machines, which run on no others; pods have the rest. Empty: both share what the platform leaves
	Machines CPUs `json:"machines,omitempty"`
}

// HugePages is memory that a host sets aside in pages of one size.
type HugePages struct {
	Size  string `json:"size"`           // 2Mi or 1Gi
	Count int    `json:"count"`          // pages
	Node  *int   `json:"node,omitempty"` // of this NUMA node; spread over all when not given
}

// CPUs is a set of logical processors as the kernel writes it (cpuset(7), list format): 0-3,8.
type CPUs string

// maxCPU is the largest number of a processor that Debian's kernels for amd64 know.
const maxCPU = 8191

// UnmarshalJSON takes a bare number too: people write one processor so in YAML.
func (c *CPUs) UnmarshalJSON(b []byte) error {
	if _, err := strconv.ParseUint(string(b), 10, 16); err == nil {
		*c = CPUs(b)
		return nil
	}
	return json.Unmarshal(b, (*string)(c))
}

// Numbers returns the processors of the set in order.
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
			return nil, fmt.Errorf("cannot use processors %q: %v", string(c), err)
		}
		last, err := cpuNumber(high)
		if err != nil {
			return nil, fmt.Errorf("cannot use processors %q: %v", string(c), err)
		}
		if last < first {
			return nil, fmt.Errorf("cannot use processors %q: %s ends before it begins", string(c), part)
		}
		for n := first; n <= last; n++ {
			if seen[n] {
				return nil, fmt.Errorf("cannot use processors %q: %d is there twice", string(c), n)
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
		return 0, fmt.Errorf("%q is no number of a processor; want a list as 0-3,8", text)
	case n > maxCPU:
		return 0, fmt.Errorf("no machine has a processor %d", n)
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

func (h *HugePages) Where() string {
	if h.Node == nil {
		return ""
	}
	return fmt.Sprintf(" on NUMA node %d", *h.Node)
}

// maxPages of a size are more than any machine holds, and few enough to be added up.
const maxPages = 1 << 24

// Validate checks what can be checked without the host.
func (r *Resources) Validate() error {
	if r.Processors.Platform != "" {
		list, err := r.Processors.Platform.Numbers()
		if err != nil {
			return err
		}
		if list[0] != 0 {
			return fmt.Errorf("cannot give the platform processors %q: 0 must be among them, for the kernel and its clock are bound to it", string(r.Processors.Platform))
		}
	}
	if r.Processors.Machines != "" {
		if r.Processors.Platform == "" {
			return fmt.Errorf("cannot give virtual machines processors %q: the platform runs there too, until it has its own", string(r.Processors.Machines))
		}
		if _, err := (r.Processors.Platform + "," + r.Processors.Machines).Numbers(); err != nil {
			return fmt.Errorf("cannot give virtual machines processors %q beside the platform's: %v",
				string(r.Processors.Machines), err)
		}
	}
	if r.Memory.Machines < 0 {
		return fmt.Errorf("cannot give virtual machines %d MiB of memory", r.Memory.Machines)
	}
	for i, h := range r.HugePages {
		if _, err := h.Bytes(); err != nil {
			return err
		}
		if h.Count < 1 || h.Count > maxPages {
			return fmt.Errorf("cannot set %d huge pages of %s aside: want 1 to %d", h.Count, h.Size, maxPages)
		}
		if h.Node != nil && (*h.Node < 0 || *h.Node > 1023) {
			return fmt.Errorf("cannot set huge pages of %s aside%s: there is none", h.Size, h.Where())
		}
		for _, other := range r.HugePages[:i] {
			if other.Size == h.Size && (h.Node == nil || other.Node == nil || *h.Node == *other.Node) {
				return fmt.Errorf("cannot set huge pages of %s aside twice: name each NUMA node once, or none", h.Size)
			}
		}
	}
	return nil
}

// ParseHugePages reads the form of the command line: SIZE=COUNT, or SIZE=COUNT@NODE for one NUMA node.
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
			return nil, fmt.Errorf("cannot use huge pages %q: %q is no NUMA node", text, node)
		}
		out.Node = &n
	}
	return out, nil
}
