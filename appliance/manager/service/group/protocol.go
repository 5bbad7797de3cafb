package group

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Topic is the topic of package poll.
const Topic = "services"

// volumeFeature is like [api.GroupFeature], if the release can also mount the group's volume.
const volumeFeature = "service-volume/"

// hostOrders are the orders of one boot of a host. It must stop the groups that they omit.
type hostOrders struct {
	BootID string           `json:"bootID"`
	Groups map[string]order `json:"groups,omitempty"`
}

// order is the desired state of one group on a host.
type order struct {
	Instance assignment `json:"instance,omitzero"`
	Stop     bool       `json:"stop,omitempty"` // stop the instance, and confirm that
	Standby  bool       `json:"standby,omitempty"`
	Paused   bool       `json:"paused,omitempty"`
	Movable  bool       `json:"movable,omitempty"` // another host can take the instance
	Spread   bool       `json:"spread,omitempty"`  // all hosts have an instance
}

// assignment is an instance on a host.
type assignment struct {
	Index     int    `json:"index"`
	Epoch     int64  `json:"epoch"` // 0: none
	Address   string `json:"address,omitempty"`
	Probe     bool   `json:"probe,omitempty"`
	Volume    int64  `json:"volume,omitempty"`
	Exclusive bool   `json:"exclusive,omitempty"`
}

// hostStatus is the status of a host's groups.
type hostStatus struct {
	Draining bool              `json:"draining,omitempty"` // the host is about to restart
	Unlinked []string          `json:"unlinked,omitempty"` // addresses in its report whose link is down
	Groups   map[string]status `json:"groups,omitempty"`
}

// status is the state of the last assignment of one group in this boot.
type status struct {
	Epoch   int64     `json:"epoch,omitempty"`
	State   api.State `json:"state,omitempty"`   // starting, active, stopping or stopped
	Failure string    `json:"failure,omitempty"` // why the host stops it without an order
	AtStart bool      `json:"atStart,omitempty"` // the failure occurred during the start
	Stuck   string    `json:"stuck,omitempty"`   // why it cannot be stopped

	Faults map[string]api.UnitFault `json:"faults,omitempty"` // faults by unit
}

// runs reports whether any part of the instance may be running.
func (s status) runs() bool { return s.Epoch != 0 && s.State != api.InstanceStopped }

// ordersOf returns the orders of a host.
func ordersOf(h *api.Host, groups []*api.ServiceGroup) hostOrders {
	out := hostOrders{BootID: h.BootID, Groups: map[string]order{}}
	for _, g := range groups {
		o := order{Standby: slices.Contains(g.Standby, h.Name), Paused: g.Paused}
		for _, in := range g.Instances {
			if in.Host == h.ID && in.BootID == h.BootID {
				o.Instance = assignment{in.Index, in.Epoch, in.Address, !in.Probed, in.Volume, in.Exclusive}
				o.Stop = in.Stop
				o.Movable = in.Successor != ""
				o.Spread = g.Spec != nil && g.Spec.Active == spec.AllHosts
			}
		}
		if o != (order{}) {
			out.Groups[g.Name] = o
		}
	}
	return out
}
