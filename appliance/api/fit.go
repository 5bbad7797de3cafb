package api

import (
	"slices"

	"roost/appliance/spec"
)

// Fits checks valid resources against this hardware. The platform needs some of the memory, in bytes. What the
// inventory does not tell is not checked.
func (i *Inventory) Fits(r *spec.Resources, platform int64) error {
	if err := i.fitsProcessors(&r.Processors); err != nil {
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
			return Invalid.Errorf("cannot set huge pages of 1Gi aside: the processor has none of this size")
		}
		bytes := size * int64(h.Count)
		total += bytes
		if h.Node == nil || len(i.NUMA) == 0 {
			continue
		}
		n := slices.IndexFunc(i.NUMA, func(n NUMANode) bool { return n.ID == *h.Node })
		if n < 0 {
			return Invalid.Errorf("cannot set huge pages of %s aside%s: the machine has no such node",
				h.Size, h.Where())
		}
		if onNode[*h.Node] += bytes; onNode[*h.Node] > i.NUMA[n].Memory {
			return Invalid.Errorf("cannot set %d MiB of huge pages aside%s: it has %d MiB",
				onNode[*h.Node]>>20, h.Where(), i.NUMA[n].Memory>>20)
		}
	}
	if total > 0 && i.Memory > 0 && total+platform > i.Memory {
		return Invalid.Errorf("cannot set %d MiB of huge pages aside: the machine has %d MiB, of which the platform needs %d", total>>20, i.Memory>>20, platform>>20)
	}
	return nil
}

func (i *Inventory) fitsProcessors(p *spec.Processors) error {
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
	for _, node := range i.NUMA { // says which there are where their numbers have gaps
		if numbers, err := spec.CPUs(node.CPUs).Numbers(); err == nil {
			for _, n := range numbers {
				have[n] = true
			}
		}
	}
	for _, n := range list {
		if !have[n] {
			return Invalid.Errorf("cannot give the platform processors %q: the machine has no processor %d",
				string(p.Platform), n)
		}
	}
	machines, _ := p.Machines.Numbers() // none, or valid
	for _, n := range machines {
		if !have[n] {
			return Invalid.Errorf("cannot give virtual machines processors %q: the machine has no processor %d",
				string(p.Machines), n)
		}
	}
	if len(list) >= i.CPU.Threads {
		return Invalid.Errorf("cannot give the platform processors %q: these are all that the machine has",
			string(p.Platform))
	}
	return nil
}
