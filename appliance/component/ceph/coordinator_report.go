package ceph

import (
	"sync"

	"roost/appliance/api"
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

// clusterReport is the coordinator's part of its host's report.
type clusterReport struct {
	Data        api.DataStatus
	HasData     bool            // Data has an observation of the cluster
	Departures  []api.Operation // removals of hosts that are in progress
	Replication []api.Operation // the change of replicas that is in progress, if any
}

// Report returns the results of the last pass. current is the placement that the host has now.
func (co *coordinator) Report(current *api.Placement) clusterReport {
	o := &co.observed
	o.mu.Lock()
	defer o.mu.Unlock()
	out := clusterReport{Data: o.summary, Departures: o.departures.operations}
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
func (co *coordinator) Busy() bool {
	o := &co.observed
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.departures.operations) > 0 || o.replicating != nil || o.summary.Replicas > 0 && !o.summary.Clean
}
