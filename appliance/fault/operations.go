package fault

import (
	"fmt"

	"roost/appliance/api"
)

// operations reports joins, removals and rebuilds that cannot continue. Ceph has its own alarms for moving data.
func (f *collector) operations() {
	f.owns(fromOperations, "operation-stuck")
	for _, o := range f.facts.Operations {
		if o.Blocker != "" && o.Kind != "replicate" && o.Kind != "retire-disk" {
			f.add(fromOperations, "operation-stuck", "site/operation/"+o.Kind+"-"+o.Subject, nil,
				o.Subject+": "+o.Describe())
		}
	}
}

// removedHosts reports the forgotten hosts that still send heartbeats.
func (f *collector) removedHosts() {
	f.owns(fromOperations, "removed-host-running")
	for _, d := range f.facts.Departures {
		if address, seen := f.facts.Removed[d.Host]; seen && d.State != api.Draining {
			f.add(fromOperations, "removed-host-running", "machine/"+d.Name, nil,
				fmt.Sprintf("the forgotten host %s is running at %s", d.Name, address))
		}
	}
}
