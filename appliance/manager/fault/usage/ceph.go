package usage

import (
	"slices"
	"time"

	"roost/appliance/api"
)

const (
	cephSubject = "ceph" // also the root of its alarms' entities
	fullRatio   = 0.95   // Ceph's mon_osd_full_ratio, at which it stops writes
	maxForecast = 10 * 365 * 24 * time.Hour
)

// cephUsage derives Ceph's usage from the reports of hosts. It returns nil while no host coordinates a cluster. Both
// gauges count one replica, so that adding replicas does not look like growth.
func cephUsage(hosts []*api.Host) api.Usage {
	i := slices.IndexFunc(hosts, func(h *api.Host) bool {
		return h.Data != nil && h.Data.Replicas > 0 && h.Availability != api.Offline
	})
	if i < 0 {
		return nil
	}
	cluster := hosts[i].Data
	sizes := []int64{}
	for _, h := range hosts {
		if h.Data != nil && h.Data.Capacity > 0 && slices.Contains(cluster.Hosts, h.Name) {
			sizes = append(sizes, h.Data.Capacity)
		}
	}
	if len(sizes) == 0 {
		return nil
	}
	return api.Usage{api.GaugeStored: float64(cluster.Stored), api.GaugeCapacity: float64(capacity(cluster, sizes))}
}

// capacity returns how much data fits on hosts of the given sizes. A host has only some replicas of each object, so
// the smaller hosts must have room for all the others.
func capacity(cluster *api.DataStatus, sizes []int64) int64 {
	perHost := cluster.ReplicasPerHost
	if perHost <= 0 {
		perHost = cluster.Replicas
	}
	slices.Sort(sizes)
	var raw int64
	for _, size := range sizes {
		raw += size
	}
	fits := raw
	for replicas := min(cluster.Replicas, perHost*len(sizes)); replicas > 0 && len(sizes) > 0; replicas -= perHost {
		fits = min(fits, raw/int64(replicas))
		raw = raw - sizes[len(sizes)-1]
		sizes = sizes[:len(sizes)-1]
	}
	return fits
}

// forecast returns when Ceph will be full, or zero without a trend. days are the points of the year.
//
// It extrapolates the shortest of three windows in which the data grew in both halves. A single import is therefore no
// trend, and neither is one step of the rounded size that hosts report.
func forecast(days []api.GraphPoint, current api.Usage, now time.Time) time.Time {
	const oneDay = 24 * time.Hour
	stored := current[api.GaugeStored]
	free := fullRatio*current[api.GaugeCapacity] - stored
	if free <= 0 {
		return now.UTC().Truncate(time.Hour)
	}
	for _, window := range []time.Duration{30 * oneDay, 90 * oneDay, 365 * oneDay} {
		past := slices.DeleteFunc(slices.Clone(days), func(p api.GraphPoint) bool {
			return now.Sub(p.Time) > window || now.Sub(p.Time) < oneDay
		})
		if len(past) < 2 {
			continue
		}
		// While data grows, the peak of a day is the size at its end.
		first := past[0].Peak[api.GaugeStored]
		middle := past[len(past)/2].Peak[api.GaugeStored]
		if first >= middle || middle >= stored {
			continue
		}
		if left := free / (stored - first) * float64(now.Sub(past[0].Time)-oneDay); left < float64(maxForecast) {
			return now.Add(time.Duration(left)).UTC().Truncate(time.Hour)
		}
	}
	return time.Time{}
}
