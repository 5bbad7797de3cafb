package server

import (
	"maps"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
	"roost/appliance/store"
)

// observeWorkloads records the measurements of a report to which the caller is entitled: those of its own VMs, and of
// the clusters that it coordinates.
func (s *Server) observeWorkloads(c *call, in *api.Report) {
	host := c.caller.ID
	var own map[string]api.Usage
	placement := &api.Placement{}
	if len(in.VMUsage) > 0 || in.Clusters != nil {
		err := s.config.Store.LeaseView(c.ctx, func(tx *store.Tx) error {
			own = openstack.OwnUsage(tx, host, in.VMUsage)
			placement = store.Placement(tx)
			return nil
		})
		if err != nil { // the host needs its orders nevertheless
			s.config.Log.Warn("cannot record the usage of workloads", "host", host, "error", err)
			return
		}
	}
	s.config.Usage.ObserveVMs(own)
	if in.VMSamples != nil {
		maps.DeleteFunc(in.VMSamples, func(id string, _ api.VMSample) bool {
			_, isOwn := own[id]
			return !isOwn
		})
		s.config.Usage.ObserveVMSamples(host, in.VMSamples)
	}
	if in.Clusters != nil && placement.Coordinates(placement.Managers, host) {
		s.config.Usage.ObserveCeph(in.Clusters.Ceph)
	}
	if in.Clusters != nil && placement.Coordinates(placement.Servers, host) {
		s.config.Usage.ObserveKubernetes(in.Clusters.Pods, in.Clusters.Claims)
	}
}
