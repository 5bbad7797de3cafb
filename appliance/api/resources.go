package api

import (
	"slices"

	"roost/appliance/spec"
)

// Fits checks valid resource settings against this hardware; platform is the memory that the platform needs, in bytes.
// Anything that the inventory does not report is not checked.
func (i *Inventory) Fits(r *spec.Resources, platform int64) error {
	if err := i.fitsCPUs(&r.CPU); err != nil {
		return err
	}
	var total int64
	onNode := map[int]int64{}
	for _, h := range r.HugePages {
		size, err := h.Bytes()
		if err != nil {
			return err
		}
		if flags := i.CPU.Flags; h.Size == "1Gi" && i.CPU.Architecture == "amd64" && len(flags) > 0 &&
			!slices.Contains(flags, "pdpe1gb") {
			return Invalid.Errorf("cannot reserve huge pages of 1Gi: the CPU does not support this size")
		}
		bytes := size * int64(h.Count)
		total += bytes
		if h.Node == nil || len(i.NUMA) == 0 {
			continue
		}
		n := slices.IndexFunc(i.NUMA, func(n NUMANode) bool { return n.ID == *h.Node })
		if n < 0 {
			return Invalid.Errorf("cannot reserve huge pages of %s%s: the machine has no such node",
				h.Size, h.Where())
		}
		onNode[*h.Node] += bytes
		if onNode[*h.Node] > i.NUMA[n].Memory {
			return Invalid.Errorf("cannot reserve %d MiB of huge pages%s: it has %d MiB",
				onNode[*h.Node]>>20, h.Where(), i.NUMA[n].Memory>>20)
		}
	}
	if total > 0 && i.Memory > 0 && total+platform > i.Memory {
		return Invalid.Errorf("cannot reserve %d MiB of huge pages: the machine has %d MiB, of which the platform "+
			"needs %d", total>>20, i.Memory>>20, platform>>20)
	}
	return nil
}

func (i *Inventory) fitsCPUs(p *spec.CPUAllocation) error {
	if p.Platform == "" || i.CPU.Threads == 0 {
		return nil
	}
	list, err := p.Platform.Numbers()
	if err != nil {
		return err
	}
	have := map[int]bool{}
	for n := range i.CPU.Threads {
		have[n] = true
	}
	for _, node := range i.NUMA { // CPU numbers can have gaps
		if numbers, err := spec.CPUs(node.CPUs).Numbers(); err == nil {
			for _, n := range numbers {
				have[n] = true
			}
		}
	}
	for _, n := range list {
		if !have[n] {
			return Invalid.Errorf("cannot reserve CPUs %q for the platform: the machine has no CPU %d",
				string(p.Platform), n)
		}
	}
	machines, _ := p.Machines.Numbers() // empty or already validated
	for _, n := range machines {
		if !have[n] {
			return Invalid.Errorf("cannot reserve CPUs %q for VMs: the machine has no CPU %d",
				string(p.Machines), n)
		}
	}
	if len(list) >= i.CPU.Threads {
		return Invalid.Errorf("cannot reserve CPUs %q for the platform: these are all that the machine has",
			string(p.Platform))
	}
	return nil
}
