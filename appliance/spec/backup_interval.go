package spec

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// Intervals between the backups of an item.
const (
	MinInterval     = 5 * time.Minute
	DefaultInterval = time.Hour // for disks whose changes Ceph tracks
	DailyInterval   = 24 * time.Hour
)

// IsDiskKind reports whether the items of a kind can be disks in Ceph that change.
func IsDiskKind(kind string) bool { return slices.Contains(diskKinds(), kind) }

func diskKinds() []string { return []string{DataVM, DataVolume, DataClaim, DataService, DataRBD} }

// IntervalOf returns the interval that Every gives an item with some names, or 0.
func (d *DataBackup) IntervalOf(names ...string) (interval time.Duration) {
	longest := 0
	for _, pattern := range slices.Sorted(maps.Keys(d.Every)) {
		if len(pattern) > longest && matchesItem(pattern, names) {
			longest = len(pattern)
			interval, _ = time.ParseDuration(d.Every[pattern]) // it has been validated
		}
	}
	return interval
}

// IsFrequent reports whether an interval from [DataBackup.IntervalOf] asks for more than the daily backup.
func IsFrequent(interval time.Duration) bool { return interval > 0 && interval < DailyInterval }

// NeedsSmallChunks reports whether such an interval is so short that an item with large chunks is sent once more.
func NeedsSmallChunks(interval time.Duration) bool { return interval > 0 && interval < DefaultInterval }

// Intervals returns the intervals below a day that items can have.
func (d *DataBackup) Intervals() []time.Duration {
	var all []time.Duration
	if slices.ContainsFunc(diskKinds(), func(kind string) bool { return d.Every[kind] == "" }) {
		all = append(all, DefaultInterval)
	}
	for _, text := range d.Every {
		if interval, _ := time.ParseDuration(text); IsFrequent(interval) {
			all = append(all, interval)
		}
	}
	return all
}

func (d *DataBackup) validateIntervals() error {
	const field = "backup.data.every"
	for _, pattern := range slices.Sorted(maps.Keys(d.Every)) {
		kind, _, _ := strings.Cut(pattern, "/")
		switch interval, err := time.ParseDuration(d.Every[pattern]); {
		case checkExclusion(pattern) != nil:
			return fieldError(field, "%v", checkExclusion(pattern))
		case err != nil || interval < MinInterval || interval > DailyInterval:
			return fieldError(field, "want 5m to 24h for %s, not %q", pattern, d.Every[pattern])
		case IsFrequent(interval) && !IsDiskKind(kind):
			return fieldError(field, "%s is saved daily, because Ceph does not track the changes of its kind; only "+
				"vm, volume, claim, service and rbd can have a shorter interval", pattern)
		}
	}
	return nil
}
