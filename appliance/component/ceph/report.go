package ceph

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
)

// summarize returns the cluster's part of the report. last is the previous result, and trusted is whether the states
// of the placement groups reflect the last change.
func summarize(p plan, c *cluster, last api.DataStatus, trusted bool) (out api.DataStatus) {
	unmoved := 0
	for _, tier := range tiersOf(p, c) {
		t := targetOf(p, tier)
		if err := cmp.Or(t.short, t.waiting); err != nil {
			out.Waiting = err.Error()
		}
		unmoved += len(tier.unmoved(t.replication))
	}
	capacity := int64(0)
	for _, h := range allHosts(c) {
		out.Hosts, capacity = append(out.Hosts, h.name), capacity+h.capacity
	}
	if step := capacity / 100; step > 0 {
		out.Stored = (c.stored()/step + 1) * step
		if last.Stored == out.Stored+step { // do not alternate between two values
			out.Stored = last.Stored
		}
	}
	for _, have := range managedPools(c) {
		r, _ := replicationOf(c.Crush, have)
		if out.Replicas == 0 || have.Size < out.Replicas {
			out.Replicas, out.MinReplicas = have.Size, have.MinSize
		}
		out.ReplicasPerHost = max(out.ReplicasPerHost, r.limit())
	}
	if out.Replicas == 0 {
		return out
	}
	if serversOf(p, c) != nil && len(mirroredPools(c)) == len(managedPools(c)) {
		out.MinReplicas = 1
	}
	out.ReplicasPerHost = max(out.ReplicasPerHost, remappedPerHost(c))
	if !trusted && (last.Replicas == 0 || last.ReplicasPerHost == last.Replicas) {
		out.ReplicasPerHost = out.Replicas
	} else if !trusted { // the data may still be where the previous rule had put it
		out.ReplicasPerHost = max(out.ReplicasPerHost, last.ReplicasPerHost)
	}
	if out.ReplicasPerHost = min(out.ReplicasPerHost, out.Replicas); out.ReplicasPerHost < out.Replicas {
		out.FailureDomain = "host"
	} else {
		out.FailureDomain = "osd"
	}
	out.Clean = trusted && len(c.Placement.Groups) > 0 && c.all("active") && c.all("clean") &&
		!c.any("stale", "remapped") && unmoved == 0 &&
		!slices.ContainsFunc(allHosts(c), func(h storageHost) bool { return h.down > 0 })
	out.Degraded = c.any("degraded", "undersized", "down", "incomplete")
	out.Inactive = c.any("down", "incomplete", "peered", "stale")
	return out
}

// remappedPerHost returns the most replicas that one host has of a placement group which is not where its rule puts
// it. Replicas that do not exist yet count as that host's.
func remappedPerHost(c *cluster) (most int) {
	hosts, sizes := map[int]string{}, map[string]int{}
	for _, o := range c.placed() {
		hosts[o.ID] = o.host
	}
	for _, p := range managedPools(c) {
		sizes[strconv.Itoa(p.ID)] = p.Size
	}
	for _, g := range c.Remapped {
		pool, _, _ := strings.Cut(g.ID, ".")
		size, managed := sizes[pool]
		replicas := map[string]int{}
		for _, id := range g.OSDs {
			if replicas[hosts[id]]++; managed {
				most = max(most, replicas[hosts[id]]+max(0, size-len(g.OSDs)))
			}
		}
	}
	return most
}

// reportData adds the last observed state of the data. It does not depend on the configuration: the records of OSDs
// show that a cluster exists.
func (a *Agent) reportData(status *api.ServiceStatus) {
	records, _ := a.records.all() // the steps report an error
	status.CephRepair = a.repaired.Load()
	observed := a.coordinator.Report(a.Placement())
	data := observed.Data
	for _, o := range records {
		if o.Created {
			data.OSDs++
		}
		if o.Created && o.Weight == 0 {
			data.Capacity += o.Size
		}
	}
	status.Operations = slices.Concat(status.Operations, observed.Departures, a.loop.retirements(),
		observed.Replication)
	if data.OSDs > 0 || observed.HasData {
		status.Data = &data
	}
}
