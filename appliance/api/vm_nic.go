package api

import (
	"fmt"
	"time"

	"roost/images/bytesize"
)

// States of the port of a [VMNIC].
const (
	PortUp       = "up"
	PortDown     = "down"
	PortDisabled = "disabled" // a user of OpenStack has disabled it
	PortFailed   = "failed"   // neutron cannot connect it on the VM's host
)

// Servers of a [VMLease].
const (
	LeaseOfSite    = "site"
	LeaseOfNeutron = "neutron"
)

// VMLease is an address that a DHCP server of the site has for a NIC. Leases of other servers are not known.
type VMLease struct {
	Address string `json:"address"` // IP address
	// The site's boot server has leased the address to the guest. Neutron reserves it for the port, and does not record
	// whether the guest has requested it.
	Server  string    `json:"server" enum:"site,neutron"`
	Expires time.Time `json:"expires,omitzero"` // end of a lease of the boot server
}

// Describe returns the lease in a few words.
func (l *VMLease) Describe(now time.Time) string {
	if l.Server == LeaseOfNeutron {
		return l.Address + ", reserved in Neutron's DHCP server"
	}
	return fmt.Sprintf("%s from the site's boot server, expires in %s",
		l.Address, max(0, l.Expires.Sub(now)).Round(time.Second))
}

// VMTraffic is the last measurement of a NIC by the VM's host.
type VMTraffic struct {
	Interface string      `json:"interface"`       // name of the NIC's device on the host, for a packet capture
	Model     string      `json:"model,omitempty"` // hardware that the guest sees, such as virtio
	Sent      NICCounters `json:"sent"`            // traffic from the guest
	Received  NICCounters `json:"received"`        // traffic to the guest

	Measured time.Time `json:"measured"` // time at which the measurement arrived; at most 30 seconds ago
	// Start of the VM on this host. The counters of a NIC that was added later begin then.
	Since time.Time `json:"since,omitzero"`
	// The counters cover all time since the VM was powered on. A live migration, for example, resets them.
	Complete bool `json:"complete,omitempty"`
}

// Period describes the time that the counters cover.
func (t *VMTraffic) Period() string {
	switch span := t.Measured.Sub(t.Since).Round(time.Second); {
	case t.Since.IsZero():
		return "on this host"
	case t.Complete:
		return fmt.Sprintf("in the %s since the VM started", span)
	default:
		return fmt.Sprintf("in the %s since the VM migrated or resumed", span)
	}
}

// NICCounters counts the traffic of a NIC in one direction.
type NICCounters struct {
	Packets uint64 `json:"packets"` // packets that have passed
	Bytes   uint64 `json:"bytes"`   // bytes of those packets
	Dropped uint64 `json:"dropped"` // packets that the host's device has dropped; security groups do not count here
}

// String returns the counters for people.
func (c NICCounters) String() string {
	noun := "packets"
	if c.Packets == 1 {
		noun = "packet"
	}
	return fmt.Sprintf("%d %s, %s, %d dropped", c.Packets, noun, bytesize.Decimal(int64(c.Bytes)), c.Dropped)
}

// Kinds of a [VMNICDiagnosis].
const (
	NICPortDown    = "port-down"    // the port is down, disabled or has failed, although the VM runs
	NICNotMeasured = "not-measured" // there are no current counters
	NICNeverSent   = "never-sent"   // the guest has not sent a packet since the VM was powered on
	NICNoReplies   = "no-replies"   // the guest sends, but no packet has reached it
	NICNoLease     = "no-lease"     // the site has no address for the guest
)

// VMNICDiagnosis explains why a NIC of a running VM may not work.
type VMNICDiagnosis struct {
	// What was observed.
	Kind   string `json:"kind" enum:"port-down,not-measured,never-sent,no-replies,no-lease"`
	Text   string `json:"text"`             // the observation, in full sentences
	Remedy string `json:"remedy,omitempty"` // the next step, in full sentences
	Next   string `json:"next,omitempty"`   // command for that step
}
