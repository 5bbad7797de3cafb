package usage

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// Agent measures the usage of a host. It has its own loop, so that a sensor or a disk that hangs delays no heartbeat.
type Agent struct {
	Root     string                         // root directory of the machine
	Hardware func() (*api.Inventory, error) // names the disks and NICs
	Clusters map[string]Cluster             // components by family; may be nil

	last     atomic.Pointer[measurement]
	vms      atomic.Pointer[vmMeasurement]     // nil once it is reported
	clusters atomic.Pointer[api.ClusterSample] // likewise
}

// Cluster is a component that observes its entire cluster.
type Cluster interface {
	// Sample adds its last observations, if this host coordinates it. It must not block.
	Sample(*api.ClusterSample)
}

// maxSampleBytes limits the JSON of each kind of sample, so that none can make a heartbeat too large. The lists of a
// host with 200 ordinary VMs, or of 500 workloads and claims, take a third of it.
const maxSampleBytes = 384 << 10

// vmMeasurement has the usage and the counters of VMs by UUID.
type vmMeasurement struct {
	usage   map[string]api.Usage
	samples map[string]api.VMSample
}

// measurement is the usage between two readings.
type measurement struct {
	usage api.Usage
	at    time.Time
}

// Run measures until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	before := a.read()
	for sleep.Aligned(ctx, sampleInterval) {
		now := a.read()
		a.last.Store(&measurement{now.since(before), now.at})
		before = now
		a.sampleClusters()
	}
	return nil
}

func (a *Agent) read() *reading {
	hardware, err := a.Hardware()
	if err != nil {
		hardware = &api.Inventory{}
	}
	return read(a.Root, hardware)
}

func (a *Agent) sampleClusters() {
	var s api.ClusterSample
	for _, c := range a.Clusters {
		c.Sample(&s)
	}
	if (s.Ceph != nil || s.Pods != nil || s.Claims != nil) && fits(s) {
		a.clusters.Store(&s)
	}
}

// AddVMs adds the usage and the counters of the host's VMs, by UUID, to the next report.
func (a *Agent) AddVMs(vms map[string]api.Usage, samples map[string]api.VMSample) {
	for _, id := range slices.Sorted(maps.Keys(vms))[min(len(vms), maxVMs):] {
		delete(vms, id)
		delete(samples, id)
	}
	if !fits(samples) {
		samples = nil
	}
	a.vms.Store(&vmMeasurement{vms, samples})
}

func fits(sample any) bool {
	text, err := json.Marshal(sample)
	return err == nil && len(text) <= maxSampleBytes
}

// Report adds the last measurement to a report, unless it is too old.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	if last := a.last.Load(); last != nil && time.Since(last.at) <= maxSampleAge {
		r.Usage = last.usage
	}
	if vms := a.vms.Swap(nil); vms != nil {
		r.VMUsage = vms.usage
		r.VMSamples = vms.samples
	}
	r.Clusters = a.clusters.Swap(nil)
	return nil
}
