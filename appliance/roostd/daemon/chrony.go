package daemon

import (
	"roost/appliance/component/chrony"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
)

// chrony returns the loop that synchronizes this host's clock with the other hosts of its Ceph cluster.
func (d *daemon) chrony(host string) *chrony.Agent {
	return &chrony.Agent{
		Root: d.root, Machine: d.machine, ID: host, Contained: d.boot.Contained(), Placement: d.services.Placement,
		Config: func() (*spec.Config, error) { return config.Committed(d.state.Read) }, Log: d.log,
	}
}
