package api

import (
	"slices"
	"time"
)

// ShutdownStage is a stage of a [SiteShutdown].
type ShutdownStage string

// The stages of a shutdown, in order.
const (
	StopWorkloads   ShutdownStage = "stop-workloads"    // all hosts stop their workloads
	PowerOffWorkers ShutdownStage = "power-off-workers" // hosts without Ceph or a member of the store power off
	PowerOffAll     ShutdownStage = "power-off-all"     // the other hosts power off together
)

// Timeouts of a shutdown.
const (
	DefaultShutdownTimeout = 5 * time.Minute
	MinShutdownTimeout     = 30 * time.Second
	MaxShutdownTimeout     = time.Hour
)

// SiteShutdownRequest is a request to shut down all hosts of the site.
type SiteShutdownRequest struct {
	// Seconds after which hosts power off in any case, from 30 to 3600; the default is 300.
	TimeoutSeconds int  `json:"timeoutSeconds,omitempty"`
	Force          bool `json:"force,omitempty"`  // confirm the shutdown, and override its blockers
	DryRun         bool `json:"dryRun,omitempty"` // change nothing, and only return the order and the blockers
}

// SiteShutdown is a shutdown of all hosts. The site stores it from the request until it has started again.
type SiteShutdown struct {
	ID       string    `json:"id,omitempty"` // ID of the request; absent in a dry run, unless one is in progress
	By       string    `json:"by"`           // operator who requested it
	Time     time.Time `json:"time"`         // time of the request
	Deadline time.Time `json:"deadline"`     // time at which hosts power off in any case
	// Current stage.
	Stage ShutdownStage  `json:"stage" enum:"stop-workloads,power-off-workers,power-off-all"`
	Since time.Time      `json:"since"` // start of the stage
	Hosts []ShutdownHost `json:"hosts"` // hosts that shut down, in the order in which they power off

	Blockers []Blocker `json:"blockers,omitempty"` // blockers that a dry run found, or that the request overrode
}

// ShutdownHost is a host that takes part in a [SiteShutdown].
type ShutdownHost struct {
	Host   string `json:"host"`   // host ID
	Name   string `json:"name"`   // host name
	BootID string `json:"bootID"` // the boot that ends; a later one is not affected
	// Stage in which it powers off.
	Stage ShutdownStage `json:"stage" enum:"power-off-workers,power-off-all"`
	Voter bool          `json:"voter,omitempty"` // the host is a voter of the store
}

// Member returns the entry of a host's current boot, or nil. The shutdown may be nil.
func (s *SiteShutdown) Member(h *Host) *ShutdownHost {
	if s == nil {
		return nil
	}
	i := slices.IndexFunc(s.Hosts, func(m ShutdownHost) bool { return m.Host == h.ID && m.BootID == h.BootID })
	if i < 0 {
		return nil
	}
	return &s.Hosts[i]
}

// ShutdownOrder orders a host to stop its workloads for a [SiteShutdown]. A host restarts if the order is withdrawn.
type ShutdownOrder struct {
	ID string `json:"id"` // ID of the shutdown
	// Current stage.
	Stage       ShutdownStage `json:"stage" enum:"stop-workloads,power-off-workers,power-off-all"`
	SecondsLeft int           `json:"secondsLeft"` // seconds until the host powers off without a further order
	// The battery of the UPS is low, so the host must start again by itself when the mains return.
	Outage bool `json:"outage,omitempty"`
}
