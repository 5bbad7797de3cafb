package api

import (
	"slices"
	"strings"
	"time"
)

// AdminRequest is a request to lock, unlock or shut down a host.
type AdminRequest struct {
	// Override the blockers; a forced lock does not wait for workloads to leave.
	Force  bool `json:"force,omitempty"`
	Now    bool `json:"now,omitempty"`    // shut down without waiting for running work
	DryRun bool `json:"dryRun,omitempty"` // change nothing, and only return the blockers
}

// ForgetRequest is a request to remove a host from the site.
type ForgetRequest struct {
	// Lock the host, move its data and roles to other hosts, and remove it afterwards. An unlock cancels this.
	Drain bool `json:"drain,omitempty"`
	// Leave its OSDs in the Ceph cluster, for a reinstallation under the same name.
	KeepDisks bool `json:"keepDisks,omitempty"`
	Force     bool `json:"force,omitempty"`  // override the blockers; a forced drain does not wait for workloads
	DryRun    bool `json:"dryRun,omitempty"` // change nothing, and only return the blockers
}

// AdminResult is the result of a request to lock, unlock, shut down or forget a host.
type AdminResult struct {
	Host *Host `json:"host"` // the host after the request
	// The blockers that a dry run found, or that a forced request overrode.
	Blockers []Blocker `json:"objections,omitempty"`
	// The lock, unlock or shutdown was in effect or in progress already.
	Unchanged bool `json:"unchanged,omitempty"`
	// Space and time that a move of disks needs; absent for other requests.
	Forecast *DiskForecast `json:"forecast,omitempty"`
}

// Blocker is a failed precheck: a reason not to lock, shut down or forget a host.
type Blocker struct {
	Reason string `json:"reason"`          // one sentence without a period
	Final  bool   `json:"final,omitempty"` // the blocker cannot be overridden
}

// Lock is an operator's request to drain a host. The host is locked once its workloads have left.
type Lock struct {
	ID    string    `json:"id"`              // ID of the request
	Force bool      `json:"force,omitempty"` // the lock does not wait for workloads to leave
	By    string    `json:"by,omitempty"`    // operator who locked the host
	Time  time.Time `json:"time,omitzero"`   // time of the request
	Left  []string  `json:"left,omitempty"`  // workloads that remain on the host, each with the reason

	Forget bool `json:"forget,omitempty"` // the site forgets the host once its workloads, data and roles have moved
	// Time until which the machine may boot from the network, and is reinstalled without another approval.
	Reinstall time.Time `json:"reinstall,omitzero"`

	// The host erases its disks once it is forgotten. The only host of a site is not forgotten, and does so at once.
	Reset      bool `json:"reset,omitempty"`
	ResetArmed bool `json:"resetArmed,omitempty"` // the host has received that request

	MoveDisks bool `json:"moveDisks,omitempty"` // the host copies the local disks of its VMs to Ceph
	Temporary bool `json:"temporary,omitempty"` // the site unlocks the host once those disks have moved
}

// Refusal returns the error for the blockers of a request that force does not override, or nil.
func Refusal(verb, host string, blockers []Blocker, force bool) error {
	final := slices.DeleteFunc(slices.Clone(blockers), func(b Blocker) bool { return !b.Final })
	switch {
	case len(final) > 0:
		return Conflict.Errorf("cannot %s host %s: %s", verb, host, Reasons(final))
	case len(blockers) > 0 && !force:
		problem := Conflict.Errorf("cannot %s host %s: %s", verb, host, Reasons(blockers))
		problem.Hint = "--force overrides this"
		return problem
	}
	return nil
}

// Reasons joins the reasons of blockers.
func Reasons(blockers []Blocker) string {
	texts := make([]string, len(blockers))
	for i, b := range blockers {
		texts[i] = b.Reason
	}
	return strings.Join(texts, "; ")
}
