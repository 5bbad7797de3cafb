package store

import (
	"fmt"
	"math"

	"github.com/prometheus/client_golang/prometheus"
)

// FsyncHistogram returns the cumulative histogram of etcd's WAL fsync durations since the process started. The keys
// are upper bounds in seconds; infinity holds the total count.
func (s *Store) FsyncHistogram() (map[float64]uint64, error) {
	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil {
		return nil, fmt.Errorf("cannot read the store's fsync latency: %w", err)
	}
	for _, family := range families {
		if family.GetName() != "etcd_disk_wal_fsync_duration_seconds" {
			continue
		}
		histogram := family.GetMetric()[0].GetHistogram()
		out := map[float64]uint64{math.Inf(1): histogram.GetSampleCount()}
		for _, bucket := range histogram.GetBucket() {
			out[bucket.GetUpperBound()] = bucket.GetCumulativeCount()
		}
		return out, nil
	}
	return nil, fmt.Errorf("cannot read the store's fsync latency: etcd has no such metric")
}
