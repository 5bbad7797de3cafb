package usage

import (
	"context"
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

	last atomic.Pointer[measurement]
	vms  atomic.Pointer[map[string]api.Usage] // nil once it is reported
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

// AddVMs adds the usage of the host's VMs, by UUID, to the next report.
func (a *Agent) AddVMs(vms map[string]api.Usage) {
	for _, id := range slices.Sorted(maps.Keys(vms))[min(len(vms), maxVMs):] {
		delete(vms, id)
	}
	a.vms.Store(&vms)
}

// Report adds the last measurement to a report, unless it is too old.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	if last := a.last.Load(); last != nil && time.Since(last.at) <= maxSampleAge {
		r.Usage = last.usage
	}
	if vms := a.vms.Swap(nil); vms != nil {
		r.VMUsage = *vms
	}
	return nil
}
