package fault

import (
	"fmt"
	"strings"

	"roost/appliance/api"
)

// operations reports those that cannot continue without an operator. Ceph has its own alarms for moving data.
func (f *collector) operations() {
	f.owns(fromOperations, "operation-stuck")
	f.owns(fromOperations, "ceph-upgrade-pending")
	for _, o := range f.facts.Operations {
		if o.Kind == api.PendingUpgrade {
			f.add(fromOperations, "ceph-upgrade-pending", "ceph", nil, o.Step)
		}
		if o.Blocker != "" && o.Kind != "replicate" && o.Kind != "retire-disk" && o.Kind != api.PendingChange {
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

// exposures reports the forgotten hosts whose secrets are still valid.
func (f *collector) exposures() {
	var names []string
	for _, e := range f.facts.Exposures {
		names = append(names, e.Name)
	}
	if len(names) > 0 {
		f.add(fromRecords, "secrets-exposed", "site", nil,
			"the secrets on these forgotten hosts are still valid: "+strings.Join(names, ", "))
	}
}
