package probe

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Percent say little on a large machine: a tenth of a terabyte is plenty. So shares are of this much at most.
const mostMemory = 64 << 20 // kB

const aDay = 24 * time.Hour

// memory looks at memory.
func (p *Probes) memory(_ context.Context, f *finds) {
	t := tree(p.Root)
	f.available(t.pairs("proc/meminfo"))
	if p.Contained {
		return
	}
	f.moduleErrors(t)
	f.pages(t, f.config.HugePages)
}

// available finds memory that is short. Huge pages are set aside, whether somebody uses them or not.
func (f *finds) available(info map[string]uint64) {
	total := min(info["MemTotal"]-min(info["Hugetlb"], info["MemTotal"]), mostMemory)
	if total == 0 {
		return
	}
	available := info["MemAvailable"]
	f.measure("memory-short", "", min(100, 100*float64(available)/float64(total)), 1, func(shown float64) string {
		if total == mostMemory {
			return fmt.Sprintf("%.0f GB of memory are available", shown*mostMemory/100/(1<<20))
		}
		return fmt.Sprintf("%.0f %% of its memory is available", shown)
	})
}

// moduleErrors finds memory modules that return wrong data (Linux: Documentation/admin-guide/RAS/main.rst).
func (f *finds) moduleErrors(t tree) {
	modules := t.names("sys/devices/system/edac/mc/mc*/dimm*")
	if len(modules) == 0 {
		modules = t.names("sys/devices/system/edac/mc/mc*/rank*")
	}
	const base = "sys/devices/system/edac/mc/"
	for _, dir := range modules {
		name := strings.TrimPrefix(dir, base)
		label := cmp.Or(t.text(dir, "dimm_label"), strings.ReplaceAll(name, "/", " "))
		corrected, _ := t.number(dir, "dimm_ce_count")
		uncorrected, _ := t.number(dir, "dimm_ue_count")
		f.memoryErrors(name, "memory module "+label, corrected, uncorrected)
	}
	for _, dir := range t.names(base + "mc*") { // errors that the driver cannot attribute to a module
		name := path.Base(dir)
		corrected, _ := t.number(dir, "ce_noinfo_count")
		uncorrected, _ := t.number(dir, "ue_noinfo_count")
		f.memoryErrors(name, "a module of memory controller "+name, corrected, uncorrected)
	}
}

// memoryErrors adds the condition for one pair of EDAC counters.
func (f *finds) memoryErrors(name, subject string, corrected, uncorrected uint64) {
	of := part("module/" + legible(name))
	if _, read := f.Counts[name+" lost"]; !read {
		f.grown(name+" lost", 0) // an uncorrected error counts even if it occurred before the daemon started
	}
	lately, _ := f.count(name, f.grown(name, corrected), aDay)
	if lost, since := f.count(name+" lost", f.grown(name+" lost", uncorrected), aDay); lost > 0 {
		c := f.add("memory-errors", of, subject+" returned wrong data that could not be corrected")
		c.Severity, c.Since = api.Critical, since
		return
	}
	f.measure("memory-errors", of, float64(lately), 100, func(shown float64) string {
		return fmt.Sprintf("%s had about %.0f errors within a day, all corrected", subject, shown)
	})
}

// pages finds huge pages that the configuration asks for and that are not there.
func (f *finds) pages(t tree, wanted []spec.HugePages) {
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
				fmt.Sprintf("it has %d of %d huge pages of %s%s", have, w.Count, w.Size, w.Where()))
			return
		}
	}
}
