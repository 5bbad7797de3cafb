package api

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// States of a service, besides Degraded.
const (
	Up      State = "up"
	Down    State = "down"
	Unknown State = "unknown"
)

// Topology is the records from which the state of a site's services follows. They must not be modified.
type Topology struct {
	Placement *Placement // nil: no roles
	Hosts     []*Host
	Members   []Member     // members of the store; empty on a site that has always had one controller
	Config    *spec.Config // configuration of a controller; may be nil

	// The store has no quorum. The hosts' records are then outdated, and an unreachable member counts as offline.
	Stale bool
}

// SiteServices describes the services of a site: their state, their hosts, and the changes that are in progress.
type SiteServices struct {
	Services   []Service   `json:"services,omitempty"`   // state and redundancy of each service
	Addresses  []string    `json:"addresses,omitempty"`  // virtual IPs at which the services answer
	Placement  *Placement  `json:"placement,omitempty"`  // hosts of the components' control planes
	Operations []Operation `json:"operations,omitempty"` // changes of components that are in progress
}

// Service is the state of something that users depend on, and the effect that the loss of a host would have on it now.
// Hosts that are down or about to restart count as lost already.
type Service struct {
	// Name of the service.
	Name      string `json:"name" enum:"site,kubernetes,dns,ingress,ceph-monitors,ceph-data,cephfs,s3,openstack"`
	Title     string `json:"title"`               // display name
	Component string `json:"component,omitempty"` // family of its component, such as ceph; absent for the site's API
	// State of the service. A degraded one works, but without some of its hosts or replicas.
	State State    `json:"state" enum:"up,degraded,down,unknown"`
	Hosts []string `json:"hosts,omitempty"` // names of the hosts that provide it now

	// Names of the hosts of which the loss of any one would stop it, or a part of it; absent if it survives all.
	StopsWithout []string `json:"stopsWithout,omitempty"`
	// Names of the hosts that may hold the last available replica of some data.
	LosesDataWithout []string `json:"losesDataWithout,omitempty"`

	Reason string `json:"reason,omitempty"` // one sentence on why it is not up, or not redundant
	Remedy string `json:"remedy,omitempty"` // one sentence on the next step
	Next   string `json:"next,omitempty"`   // command for that step

	// Encryption of Ceph's traffic; only for the service ceph-data.
	Encryption CephEncryption `json:"encryption,omitzero"`
}

// Risk describes in a few words what the loss of one more host would do to the service.
func (s Service) Risk() string {
	stops := anyOf(s.StopsWithout)
	loses := anyOf(s.LosesDataWithout)
	switch {
	case loses != "" && stops == loses:
		return "stops and can lose data without " + stops
	case loses != "" && stops != "":
		return "stops without " + stops + "; can lose data without " + loses
	case loses != "":
		return "can lose data without " + loses
	case stops != "":
		return "stops without " + stops
	case s.State == Up || s.State == Degraded:
		return "survives the loss of any one"
	}
	return "-"
}

func anyOf(hosts []string) string {
	switch n := len(hosts); {
	case n > 3:
		return fmt.Sprintf("any one of %d hosts", n)
	case n > 1:
		return strings.Join(hosts[:n-1], ", ") + " or " + hosts[n-1]
	}
	return strings.Join(hosts, "")
}

// NextStep is a remedy that one or more services share.
type NextStep struct {
	Remedy, Next string
	Reasons      []string
}

// NextSteps returns the distinct remedies of services, those of services that are down first.
func NextSteps(services []Service) (steps []NextStep) {
	services = slices.Clone(services)
	rank := func(s Service) int { return slices.Index([]State{Down, Degraded, Up, Unknown}, s.State) }
	slices.SortStableFunc(services, func(a, b Service) int { return rank(a) - rank(b) })
	for _, s := range services {
		switch at := slices.IndexFunc(steps, func(n NextStep) bool { return n.Remedy == s.Remedy }); {
		case s.Remedy == "":
		case at < 0:
			steps = append(steps, NextStep{s.Remedy, s.Next, []string{s.Reason}})
		case !slices.Contains(steps[at].Reasons, s.Reason):
			steps[at].Reasons = append(steps[at].Reasons, s.Reason)
		}
	}
	return steps
}
