package api

import (
	"net/netip"
	"time"
)

// Guard is the site's record of a host's heartbeats and lease.
type Guard struct {
	Host   string `json:"host"`   // host ID
	BootID string `json:"bootID"` // boot to which the record applies
	// Most voters receive no heartbeat of the host on any network, and it sends no request.
	Silent bool   `json:"silent,omitempty"`
	Paths  []Path `json:"paths,omitempty"` // networks that carry its heartbeats
	// It has been silent for ten minutes while most hosts were not, so it no longer indicates a network failure.
	Down bool `json:"down,omitempty"`
	// Part of the host that has failed, although it is not silent.
	Failed HostPart `json:"failed,omitempty" enum:"daemon,disk,storage"`

	// The host has workloads that another host would take over after a fence.
	Guarded  bool   `json:"guarded,omitempty"`
	Expected bool   `json:"expected,omitempty"` // a restart or a network trial is about to interrupt its heartbeats
	Lease    *Lease `json:"lease,omitempty"`    // lease with which the site has armed it
	Unarmed  string `json:"unarmed,omitempty"`  // why it is not armed, or would not be with guarded workloads
	// Code of that reason, if programs can act on it.
	UnarmedCode Code `json:"unarmedCode,omitempty" enum:"lease-off,no-watchdog"`

	Frozen time.Time   `json:"frozen,omitzero"`  // time of a freeze in the last ten minutes, as the site saw it
	Reset  bool        `json:"reset,omitempty"`  // the site has tried to reset this boot through the BMC
	Fenced []time.Time `json:"fenced,omitempty"` // times of its fences in the 24 hours up to the last one
	// Part whose failure caused its last fence.
	FencedFor HostPart `json:"fencedFor,omitempty" enum:"daemon,disk,storage"`
	// Number of times that this boot has frozen its guarded workloads.
	Freezes int `json:"freezes,omitempty"`
	// Time until which a host that returned from a fence gets no new workloads.
	Probation time.Time `json:"probation,omitzero"`
}

// HostPart is a part of a host that can fail while its heartbeats continue.
type HostPart string

// The parts of a host that the site monitors.
const (
	PartDaemon  HostPart = "daemon"
	PartDisk    HostPart = "disk"
	PartStorage HostPart = "storage"
)

// Failure describes the failure of the part.
func (p HostPart) Failure() string {
	switch p {
	case PartDaemon:
		return "its daemon does not respond"
	case PartDisk:
		return "its system disk completes no writes"
	case PartStorage:
		return "it cannot reach Ceph"
	}
	return string(p)
}

// IsArmed reports whether the expiry of the host's lease would be a proof.
func (g *Guard) IsArmed() bool { return g != nil && g.Lease != nil && g.Lease.WatchdogSeconds > 0 }

// Path is one network over which a host exchanges heartbeats with the voters.
type Path struct {
	Network string `json:"network"` // subnet, or the voter's address if that is unknown
	Up      bool   `json:"up"`      // a voter has answered in the last two seconds
}

// Lease arms a host: it runs its guarded workloads only while a majority of the voters answer its heartbeats.
type Lease struct {
	ID     string   `json:"id"`     // changes whenever the host is armed
	Voters []string `json:"voters"` // host IDs
	// Longest time that the host's watchdog takes to reset it; absent until the host has acknowledged the lease.
	WatchdogSeconds int `json:"watchdogSeconds,omitempty"`
}

// GuardTopic is the topic of a [Poll] with [GuardStatus] and [GuardOrders].
const GuardTopic = "guard"

// GuardOrders is the desired state of a host's guard.
type GuardOrders struct {
	BootID   string       `json:"bootID"` // the other fields, except Voter, apply only to this boot
	Peers    []GuardPeer  `json:"peers,omitempty"`
	Lease    *Lease       `json:"lease,omitempty"`
	Expected bool         `json:"expected,omitempty"` // see [Guard]
	Fenced   bool         `json:"fenced,omitempty"`
	Voter    *VoterOrders `json:"voter,omitempty"`

	ProbeDisk bool `json:"probeDisk,omitempty"`
	// Monitors has the endpoints of Ceph's monitors that the host probes, by host ID. It omits the host's own.
	Monitors map[string]string `json:"monitors,omitempty"`
}

// GuardPeer is a voter to which a host sends heartbeats.
type GuardPeer struct {
	Host string `json:"host"`
	// Key is shared by that voter and this host only. It is absent if the voter has not polled this controller.
	Key []byte `json:"key,omitempty"`
	// Addresses has the name of the network for each address of the voter.
	Addresses map[netip.Addr]string `json:"addresses,omitempty"`
}

// VoterOrders lists the hosts whose heartbeats a voter answers, and the leases that it must not renew.
type VoterOrders struct {
	Hosts       []string              `json:"hosts"`
	Revocations map[string]Revocation `json:"revocations,omitempty"` // revocations by host ID
	BootTime    time.Duration         `json:"bootTime,omitempty"`    // see [VoterStatus].Booting
}

// Revocation ends the lease of one boot.
type Revocation struct {
	Fence  string        `json:"fence"` // ID of the fence
	BootID string        `json:"bootID"`
	Wait   time.Duration `json:"wait"` // time from the voter's last renewal until it reports the lease as expired
}

// GuardStatus is the observed state of a host's guard.
type GuardStatus struct {
	Paths     []Path       `json:"paths,omitempty"`
	Answering []string     `json:"answering,omitempty"` // voters that answer on any path
	Pods      bool         `json:"pods,omitempty"`      // pods are among the guarded workloads
	Lease     *Lease       `json:"lease,omitempty"`     // the lease that the guard enforces
	Frozen    bool         `json:"frozen,omitempty"`
	Freezes   int          `json:"freezes,omitempty"`
	Watchdog  string       `json:"watchdog,omitempty"` // why the host has no usable watchdog
	Trial     bool         `json:"trial,omitempty"`    // a network trial is in progress, or waits to begin
	Secret    []byte       `json:"secret,omitempty"`   // secret of a voter; the keys of its hosts derive from it
	Voter     *VoterStatus `json:"voter,omitempty"`

	DiskFailed bool            `json:"diskFailed,omitempty"` // a write to the system disk has failed, or hangs
	Monitors   map[string]bool `json:"monitors,omitempty"`   // whether each probed monitor's host is reachable
}

// VoterStatus is what a voter has observed. It receives the heartbeats of all hosts that it does not list.
type VoterStatus struct {
	Silent []string `json:"silent,omitempty"` // host IDs
	// Awaited lists the silent hosts that still have time to return after the voter's own restart or outage.
	Awaited []string `json:"awaited,omitempty"`
	Expired []string `json:"expired,omitempty"` // IDs of the fences whose revocations have taken effect
	// Booting lists the hosts that have sent nothing since the voter started, until their boot time has passed.
	Booting []string `json:"booting,omitempty"`
}
