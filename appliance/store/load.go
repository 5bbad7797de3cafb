package store

import (
	"fmt"
	"math"

	"github.com/prometheus/client_golang/prometheus"
)

// Used returns how much of its limit the store has in use, in percent.
func (s *Store) Used() float64 {
	server := s.etcd.Server
	return 100 * float64(server.Backend().SizeInUse()) / float64(server.Cfg.QuotaBackendBytes)
}

// Saves returns how often the engine has saved changes to its disk since this process began, by the seconds that it
// took at most. Infinity has all.
func (s *Store) Saves() (map[float64]uint64, error) {
	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil {
		return nil, fmt.Errorf("cannot tell how fast the store saves: %w", err)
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
	return nil, fmt.Errorf("cannot tell how fast the store saves: its engine does not")
}
