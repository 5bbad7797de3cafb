package probe

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
)

// Caps of the total that percentages refer to, in bytes.
const (
	// A tenth of a terabyte is still plenty.
	maxMemory = 64 << 30
	// With the default limits, a host whose VMs use all the memory that it offers must have no alarm.
	maxMemoryByDefault = 16 << 30
)

const day = 24 * time.Hour

// memory checks available memory, ECC errors and huge pages.
func (p *Probes) memory(_ context.Context, f *result) {
	t := tree(p.Root)
	if info, err := (linux.Machine{Root: p.Root}).MemoryInfo(); err == nil {
		f.available(info)
	}
	if p.Contained {
		return
	}
	f.moduleErrors(t)
	f.pages(t, f.config.HugePages)
}

// MemoryBase returns the bytes that the percentages of the alarm memory-short refer to. Huge pages are reserved whether
// or not they are used, so they are excluded.
func MemoryBase(info linux.MemoryInfo, alarms spec.Alarms) int64 {
	total := info.Total - info.HugePages
	if own := alarms["memory-short"]; own.Limit != nil || own.Worse != nil {
		return min(total, maxMemory)
	}
	return min(total, maxMemoryByDefault)
}

// available reports low memory.
func (f *result) available(info linux.MemoryInfo) {
	total := MemoryBase(info, f.config.Alarms)
	if total <= 0 {
		return
	}
	percent := min(100, 100*float64(info.Available)/float64(total))
	f.measure("memory-short", "", percent, 1, func(shown float64) string {
		if total < info.Total-info.HugePages {
			return fmt.Sprintf("%.1f GiB of memory is available", shown*float64(total)/100/(1<<30))
		}
		return fmt.Sprintf("%.0f %% of memory is available", shown)
	})
}

// moduleErrors reports memory modules with ECC errors (Linux: Documentation/admin-guide/RAS/main.rst).
func (f *result) moduleErrors(t tree) {
	modules := t.glob("sys/devices/system/edac/mc/mc*/dimm*")
	if len(modules) == 0 {
		modules = t.glob("sys/devices/system/edac/mc/mc*/rank*")
	}
	const base = "sys/devices/system/edac/mc/"
	for _, dir := range modules {
		name := strings.TrimPrefix(dir, base)
		label := cmp.Or(t.text(dir, "dimm_label"), strings.ReplaceAll(name, "/", " "))
		corrected, _ := t.number(dir, "dimm_ce_count")
		uncorrected, _ := t.number(dir, "dimm_ue_count")
		f.memoryErrors(name, "memory module "+label, corrected, uncorrected)
	}
	for _, dir := range t.glob(base + "mc*") { // errors that the driver cannot attribute to a module
		name := path.Base(dir)
		corrected, _ := t.number(dir, "ce_noinfo_count")
		uncorrected, _ := t.number(dir, "ue_noinfo_count")
		f.memoryErrors(name, "a module of memory controller "+name, corrected, uncorrected)
	}
}

// memoryErrors adds the condition for one pair of EDAC counters.
func (f *result) memoryErrors(name, subject string, corrected, uncorrected uint64) {
	of := part("module/" + sanitize(name))
	if _, read := f.Counts[name+" lost"]; !read {
		f.delta(name+" lost", 0) // an uncorrected error counts even if it occurred before the daemon started
	}
	recent, _ := f.count(name, f.delta(name, corrected), day)
	if lost, since := f.count(name+" lost", f.delta(name+" lost", uncorrected), day); lost > 0 {
		c := f.add("memory-errors", of, subject+" had an uncorrectable error")
		c.Severity = api.Critical
		c.Since = since
		return
	}
	f.measure("memory-errors", of, float64(recent), 100, func(shown float64) string {
		return fmt.Sprintf("%s had about %.0f errors within a day, all corrected", subject, shown)
	})
}

// pages reports configured huge pages that the kernel has not allocated.
func (f *result) pages(t tree, wanted []spec.HugePages) {
	for _, w := range wanted {
		size, err := w.Bytes()
		if err != nil {
			continue
		}
		dir := "sys/kernel/mm/hugepages"
		if w.Node != nil {
			dir = fmt.Sprintf("sys/devices/system/node/node%d/hugepages", *w.Node)
		}
		have, known := t.number(path.Join(dir, fmt.Sprintf("hugepages-%dkB", size>>10)), "nr_hugepages")
		if known && have < uint64(w.Count) {
			f.add("memory-pages-missing", "",
				fmt.Sprintf("only %d of %d huge pages of %s%s are allocated", have, w.Count, w.Size, w.Where()))
			return
		}
	}
}
