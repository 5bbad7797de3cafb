package ceph

import (
	"slices"

	"roost/appliance/api"
)

// reportData adds the last observed state of the data. It does not depend on the configuration: the records of OSDs
// show that a cluster exists.
func (a *Agent) reportData(status *api.ServiceStatus) {
	records, _ := a.records.All() // the steps report an error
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
