package coordinator

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
)

// observations are the results of the last pass.
type observations struct {
	mu          sync.Mutex // guards the fields below
	summary     api.DataStatus
	replicating *api.Operation
	departures  departures
	encryption  encryptionState
}

// update calls change while it holds the lock.
func (o *observations) update(change func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change()
}

// Report is the coordinator's part of its host's report.
type Report struct {
	Data        api.DataStatus
	HasData     bool            // Data has an observation of the cluster
	Departures  []api.Operation // removals of hosts that are in progress
	Replication []api.Operation // the change of replicas that is in progress, if any
}

// Report returns the results of the last pass. current is the placement that the host has now.
func (co *Coordinator) Report(current *api.Placement) Report {
	o := &co.observed
	o.mu.Lock()
	defer o.mu.Unlock()
	out := Report{Data: o.summary, Departures: o.departures.operations}
	out.Data.Encryption = o.encryption.status
	out.Data.Blocklisted = o.departures.blocklisted
	if o.departures.placement == current { // a drain may have been canceled and started again
		out.Data.Drained = o.departures.drained
		out.Data.Removed = o.departures.removed
	}
	out.HasData = o.departures.placement != nil || out.Data.Blocklisted != nil || out.Data.Replicas > 0
	if o.replicating != nil {
		out.Replication = []api.Operation{*o.replicating}
	}
	return out
}

// Busy reports whether an operation is in progress, or the data is not clean.
func (co *Coordinator) Busy() bool {
	o := &co.observed
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.departures.operations) > 0 || o.replicating != nil || o.summary.Replicas > 0 && !o.summary.Clean
}

// summarize returns the cluster's part of the report. last is the previous result, and trusted is whether the states
// of the placement groups reflect the last change.
func summarize(p plan.Plan, c *client.Status, last api.DataStatus, trusted bool) (out api.DataStatus) {
	unmoved := 0
	for _, tier := range replication.TiersOf(p, c) {
		t := replication.TargetOf(p, tier)
		if err := cmp.Or(t.Short, t.Waiting); err != nil {
			out.Waiting = err.Error()
		}
		unmoved += len(tier.Unmoved(t.Scheme))
	}
	capacity := int64(0)
	for _, h := range replication.AllHosts(c) {
		out.Hosts = append(out.Hosts, h.Name)
		capacity += h.Capacity
	}
	if step := capacity / 100; step > 0 {
		out.Stored = (c.Stored()/step + 1) * step
		if last.Stored == out.Stored+step { // do not alternate between two values
			out.Stored = last.Stored
		}
	}
	for _, have := range replication.ManagedPools(c) {
		r, _ := replication.SchemeOf(c.Crush, have)
		if out.Replicas == 0 || have.Size < out.Replicas {
			out.Replicas = have.Size
			out.MinReplicas = have.MinSize
		}
		out.ReplicasPerHost = max(out.ReplicasPerHost, r.Limit())
	}
	if out.Replicas == 0 {
		return out
	}
	if replication.ServersOf(p, c) != nil && len(replication.MirroredPools(c)) == len(replication.ManagedPools(c)) {
		out.MinReplicas = 1
	}
	out.ReplicasPerHost = max(out.ReplicasPerHost, remappedPerHost(c))
	if !trusted && (last.Replicas == 0 || last.ReplicasPerHost == last.Replicas) {
		out.ReplicasPerHost = out.Replicas
	} else if !trusted { // the data may still be where the previous rule had put it
		out.ReplicasPerHost = max(out.ReplicasPerHost, last.ReplicasPerHost)
	}
	out.ReplicasPerHost = min(out.ReplicasPerHost, out.Replicas)
	if out.ReplicasPerHost < out.Replicas {
		out.FailureDomain = "host"
	} else {
		out.FailureDomain = "osd"
	}
	out.Clean = trusted && len(c.Placement.Groups) > 0 && c.AllGroups("active") && c.AllGroups("clean") &&
		!c.AnyGroup("stale", "remapped") && unmoved == 0 &&
		!slices.ContainsFunc(replication.AllHosts(c), func(h replication.Host) bool { return h.Down > 0 })
	out.Degraded = c.AnyGroup("degraded", "undersized", "down", "incomplete")
	out.Inactive = c.AnyGroup("down", "incomplete", "peered", "stale")
	return out
}

// remappedPerHost returns the most replicas that one host has of a placement group which is not where its rule puts
// it. Replicas that do not exist yet count as that host's.
func remappedPerHost(c *client.Status) (most int) {
	hosts := map[int]string{}
	sizes := map[string]int{}
	for _, o := range c.Placed() {
		hosts[o.ID] = o.Host
	}
	for _, p := range replication.ManagedPools(c) {
		sizes[strconv.Itoa(p.ID)] = p.Size
	}
	for _, g := range c.Remapped {
		pool, _, _ := strings.Cut(g.ID, ".")
		size, managed := sizes[pool]
		replicas := map[string]int{}
		for _, id := range g.OSDs {
			replicas[hosts[id]]++
			if managed {
				most = max(most, replicas[hosts[id]]+max(0, size-len(g.OSDs)))
			}
		}
	}
	return most
}
