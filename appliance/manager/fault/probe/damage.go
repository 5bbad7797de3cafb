package probe

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const damageWindow = 7 * day

// damage returns the lifetime counters of media damage that the report has, by description.
func (r *smartReport) damage() map[string]float64 {
	out := map[string]float64{}
	if r.NVMe != nil {
		out["media errors"] = r.NVMe.MediaErrors
	}
	if r.SCSIDefects != nil {
		out["grown defects"] = *r.SCSIDefects
	}
	for operation, counters := range r.SCSIErrors {
		out["uncorrected "+operation+" errors"] = counters.Uncorrected
	}
	for _, a := range r.Attributes.Table {
		if what := a.damage(); what != "" {
			out[what] = max(out[what], a.raw())
		}
	}
	return out
}

// damage adds a condition if a disk's counters have grown recently. Their first values do not count, because a disk
// with old defects can be stable for years.
func (f *result) damage(d *disk, counters map[string]float64) {
	var grown uint64
	var totals []string
	for _, what := range slices.Sorted(maps.Keys(counters)) {
		key := string(d.id) + " " + what
		value := counters[what]
		highest := f.Values[key] // unlike Counts, it survives a restart of the host
		if len(highest) > 0 {
			grown += uint64(max(0, value-highest[0].Value))
		}
		if len(highest) == 0 || value > highest[0].Value {
			f.Values[key] = []sample{{f.now, value}}
			f.changed = true
		}
		if value > 0 {
			totals = append(totals, fmt.Sprintf("; %s in all: %.0f", what, value))
		}
	}
	recent, _ := f.count("damage "+string(d.id), grown, damageWindow)
	f.measure("disk-damaged", d.id, float64(recent), 1, func(shown float64) string {
		return fmt.Sprintf("the error counts of disk %s grew by %.0f in 7 days%s", d, shown, strings.Join(totals, ""))
	})
}
