package host

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

const (
	copyRate    = 100e6 // bytes per second: a link of 1 Gbit/s
	fullPercent = 80    // share of its OSDs that a host may use after the copy; Ceph warns at 85
)

// MoveDisks locks a hypervisor, which then copies the local disks of its VMs to Ceph. Unless an operator has locked it
// too, the site unlocks it afterwards. An earlier unlock cancels the copy.
func (m *Manager) MoveDisks(
	ctx context.Context, by store.Actor, ref string, want *api.AdminRequest,
) (*api.AdminResult, error) {
	var forecast *api.DiskForecast
	out, err := m.administer(ctx, by, ref, want, administration{
		verb: "move the disks of",
		precheck: func(h *api.Host, site siteState) (blockers []api.Blocker) {
			forecast, blockers = precheckDiskMove(h, site)
			return blockers
		},
		done: func(h *api.Host) bool { return h.Lock != nil && h.Lock.MoveDisks },
		apply: func(tx *store.Tx, h *api.Host) {
			temporary := h.Lock == nil
			setLock(tx, h, by, false, false)
			h.Lock.MoveDisks = true
			h.Lock.Temporary = temporary
			h.SetReason(api.CodeLocked, lockReason(h))
		},
	})
	if err == nil {
		out.Forecast = forecast
	}
	return out, err
}

func precheckDiskMove(h *api.Host, site siteState) (*api.DiskForecast, []api.Blocker) {
	if blockers := checkInService(h, site); blockers != nil {
		return nil, blockers
	}
	disks := h.Cloud().LocalDisks
	if disks.Count == 0 {
		const reason = "it has no local disks of VMs, or the cloud does not keep them in Ceph"
		return nil, []api.Blocker{{Reason: reason, Final: true}}
	}
	var blockers []api.Blocker
	refuse := func(applies bool, reason string) {
		if applies {
			blockers = append(blockers, api.Blocker{Reason: reason, Final: true})
		}
	}
	refuse(h.Availability == api.Offline, "it is offline")
	refuse(h.Software.Updating(), "its update is in progress; repeat the command afterwards")
	refuse(disks.Blocker != "", disks.Blocker)
	free, known := freeInCeph(site.hosts)
	refuse(!known, "Ceph is unavailable, or its state is unknown; see roost site status")
	if known && disks.Bytes > free {
		blockers = append(blockers, api.Blocker{Reason: fmt.Sprintf("its disks need up to %d GiB, and Ceph has room "+
			"for %d GiB; add disks to Ceph, or delete data", disks.Bytes>>30, free>>30)})
	}
	if h.Lock == nil {
		blockers = append(blockers, checkWorkloads(h, site.hosts)...)
	}
	return &api.DiskForecast{
		Disks: disks.Count, Bytes: disks.Bytes, Free: free, Seconds: disks.Bytes / copyRate,
	}, blockers
}

// freeInCeph returns the bytes of further data that Ceph can replicate, after the moves that are in progress.
func freeInCeph(hosts []*api.Host) (free int64, known bool) {
	var data api.DataStatus
	var sizes []int64
	var total, moving int64
	for _, h := range hosts {
		if h.Lock != nil && h.Lock.MoveDisks {
			moving += h.Cloud().LocalDisks.Bytes
		}
		if h.Data == nil || h.Availability == api.Offline {
			continue
		}
		size := h.Data.Capacity / 100 * fullPercent
		sizes = append(sizes, size)
		total += size
		if h.Data.Replicas > 0 {
			data = *h.Data
		}
	}
	if data.Replicas == 0 || data.Inactive {
		return 0, false
	}
	// A host takes only so many replicas, however large it is. The smaller ones must hold the rest.
	slices.Sort(sizes)
	room := total / int64(data.Replicas)
	replicas := int64(data.Replicas)
	for _, size := range slices.Backward(sizes) {
		total -= size
		replicas -= int64(max(data.ReplicasPerHost, 1))
		if replicas > 0 {
			room = min(room, total/replicas)
		}
	}
	return max(room-data.Stored-moving, 0), true
}
