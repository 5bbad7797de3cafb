package api

import (
	"time"

	"roost/appliance/spec"
)

// States of a [ServiceInstance], besides Starting and Failed.
const (
	InstanceUnplaced State = "unplaced" // no host can take it
	InstanceActive   State = "active"
	InstanceStopping State = "stopping"
	InstanceStopped  State = "stopped"
	InstanceWaiting  State = "waiting" // a silent host may still run it
)

// ServiceGroup is the site's record of a service group: the placement of its instances, and operators' requests.
type ServiceGroup struct {
	Name string        `json:"name"`           // name in the recipe and in the site configuration
	Spec *spec.Service `json:"spec,omitempty"` // its configuration; absent if it is built in or was removed
	// State of the group. A degraded one has an active instance, and a missing instance or a failed unit.
	State  State  `json:"state" enum:"up,degraded,down,stopped,removed"`
	Reason string `json:"reason,omitempty"` // one sentence on why it is not up

	Stopped bool `json:"stopped,omitempty"` // an operator has stopped it
	Paused  bool `json:"paused,omitempty"`  // an operator has suspended its checks, starts and moves

	Instances []ServiceInstance `json:"instances,omitempty"` // sorted by index
	Standby   []string          `json:"standby,omitempty"`   // names of the standby hosts
	// Reason why a host with the group in its release or in hosts cannot take an instance, by host name.
	Ineligible map[string]string `json:"ineligible,omitempty"`
	Faults     []UnitFault       `json:"faults,omitempty"`   // failed units that are not critical
	Failures   []InstanceFailure `json:"failures,omitempty"` // last failure of an instance on each host
	Retry      time.Time         `json:"retry,omitzero"`     // time of the next attempt, after failures on all hosts
	Attempts   int               `json:"attempts,omitempty"` // times in a row that it has failed on all hosts

	Epoch     int64 `json:"epoch"`     // epoch of the latest assignment
	SiteEpoch int64 `json:"siteEpoch"` // epoch of the controller that wrote the record
	// IDs of hosts that may run an instance that is not recorded. No exclusive instance starts meanwhile.
	Unconfirmed []string `json:"unconfirmed,omitempty"`
}

// ServiceInstance is one instance of a service group.
type ServiceInstance struct {
	Index int `json:"index"` // number of the instance, from 0
	// State of the instance.
	State  State     `json:"state" enum:"unplaced,starting,active,stopping,stopped,waiting,failed"`
	Since  time.Time `json:"since"`            // time of the last change of state
	Reason string    `json:"reason,omitempty"` // why it is on this host, or is not active
	Cause  string    `json:"cause,omitempty"`  // why it last left a host

	Host     string `json:"host,omitempty"`     // ID of the host that owns it
	HostName string `json:"hostName,omitempty"` // name of that host
	BootID   string `json:"bootID,omitempty"`   // boot of that host to which it is assigned
	Epoch    int64  `json:"epoch,omitempty"`    // grows with each assignment
	Choice   string `json:"choice,omitempty"`   // why that host was chosen

	Address   string `json:"address,omitempty"`   // virtual IP with prefix length
	Probed    bool   `json:"probed,omitempty"`    // no other machine had the address, so a move skips the probe
	Volume    int64  `json:"volume,omitempty"`    // size of its volume in bytes
	Exclusive bool   `json:"exclusive,omitempty"` // the instance moves only after a confirmed stop or a fence

	Stop      bool   `json:"stop,omitempty"`      // its host has been ordered to stop it
	Target    string `json:"target,omitempty"`    // name of the host that is preferred for its next start
	Successor string `json:"successor,omitempty"` // name of the host that would take it over now
	// The instance is exclusive, and another host is configured to take it over.
	Guarded bool `json:"guarded,omitempty"`
}

// UnitFault is a unit of a service group that has failed more often than it may be restarted.
type UnitFault struct {
	Impact Severity `json:"impact"` // impact that the recipe declares
	Text   string   `json:"text"`   // one sentence that names the unit and the failure
}

// InstanceFailure is the failure of an instance on a host.
type InstanceFailure struct {
	HostName string    `json:"hostName"` // name of the host
	BootID   string    `json:"bootID"`   // its boot; a restart clears the failure
	Reason   string    `json:"reason"`   // one sentence on the cause
	Until    time.Time `json:"until"`    // time until which the host gets no instance of the group
	// The instance did not start; this remains until it does, or is cleared.
	AtStart bool `json:"atStart,omitempty"`
}

// ServiceRequest has the options of an operator's request for a service group.
type ServiceRequest struct {
	Host string `json:"host,omitempty"` // host whose instance is moved or restarted
	To   string `json:"to,omitempty"`   // destination of a move; by default the site chooses
}

// ActiveHosts returns the names of the hosts with an active instance.
func (g *ServiceGroup) ActiveHosts() (names []string) {
	for _, in := range g.Instances {
		if in.State == InstanceActive {
			names = append(names, in.HostName)
		}
	}
	return names
}

// OnLoss describes what the loss of its host would do to an instance.
func (g *ServiceGroup) OnLoss(in ServiceInstance) string {
	switch {
	case in.Host == "" || in.Stop:
		return ""
	case g.Paused:
		return "stops, because the group is paused"
	case in.Successor == "":
		return "stops, because no other host can take it"
	case in.Exclusive:
		return "moves to " + in.Successor + " once " + in.HostName + " is fenced"
	}
	return "moves to " + in.Successor
}

// GroupFeature, followed by the name of a service group, is in [Report.Supports] if the release defines that group.
const GroupFeature = "service/"
