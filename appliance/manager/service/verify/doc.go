// Package verify checks and measures a site's hardware for roost site verify, and runs the drills of hosts.
//
// The [Manager] sends each host one task at a time through package poll. The host's [Agent] only measures, and the
// manager applies the limits. A new check is a kind of task, and a function that judges its outcome.
//
// Promises: checks restart nothing, and each has a time limit; one pair of hosts loads the network at a time; a host
// listens only during its task, and serves only a peer with the token that the site has sent to both. A drill resets
// only a locked host, only the boot that it names, and only once. Its fence is an operator's forced fence, with all its
// conditions. After a failover, checks start again and a drill continues. Canceled checks change no result.
//
// Rejected: one restart for the reset and the fence, because whichever came first would hide a failure of the other;
// measuring the network through the API, which would omit the storage networks and load the control plane.
package verify

import (
	"net/netip"
	"time"
)

// Topic is the topic of package poll. Its orders are a task, and its status is the outcome; either may be null.
const Topic = "verify" // frozen: part of a route

// Port is the TCP and UDP port on which a host listens during a network check.
const Port = 7446

// Kinds of task. Most are also the name of their check.
const (
	kindClock      = "clock"
	kindKVM        = "kvm"
	kindWatchdog   = "watchdog"
	kindFsync      = "fsync"
	kindLatency    = "latency"
	kindListen     = "listen"
	kindMTU        = "mtu"
	kindThroughput = "throughput"
	kindVolume     = "volume"
	kindWorkload   = "workload"
	kindReset      = "reset"
)

// codeNotIsolated is the code of an outcome if the kernel does not isolate the configured CPUs.
const codeNotIsolated = "not-isolated"

// task is an order to measure something. A new one cancels the previous one.
type task struct {
	ID   string `json:"id"`
	Kind string `json:"kind"`

	Address netip.AddrPort `json:"address,omitzero"` // address of the listener of a network check
	From    netip.Addr     `json:"from,omitzero"`    // address of its sender
	Token   string         `json:"token,omitempty"`  // authenticates the sender
	MTU     int            `json:"mtu,omitempty"`    // MTU of the sender's link
	Pool    string         `json:"pool,omitempty"`   // pool of a test volume
	BootID  string         `json:"bootID,omitempty"` // boot that the watchdog resets

	Component string   `json:"component,omitempty"` // family that runs test workloads
	Hosts     []string `json:"hosts,omitempty"`     // names of the hosts that get one
}

// outcome is the result of a task.
type outcome struct {
	ID      string `json:"id"`
	Error   string `json:"error,omitempty"`
	Code    string `json:"code,omitempty"`    // cause of the error, if it has its own remedy
	Skipped string `json:"skipped,omitempty"` // why the task does not apply

	Value float64       `json:"value,omitempty"` // value in the unit of the check
	Text  string        `json:"text,omitempty"`
	Time  time.Time     `json:"time,omitzero"`   // time by the host's clock
	Limit time.Duration `json:"limit,omitempty"` // time that a lease allows for the watchdog's reset
	Hosts []outcome     `json:"hosts,omitempty"` // outcomes in the order of the task's
}
