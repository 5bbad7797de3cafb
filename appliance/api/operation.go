package api

import (
	"fmt"
	"time"
)

// Operations is the operations that are in progress, and the recent ones that have ended.
type Operations struct {
	Items []Operation `json:"items"` // the oldest first
}

// Operation is a change that takes time, and that continues after its request has returned. In the status of a host or
// of the site's services, it has only a kind, a subject, a step, progress and a blocker.
type Operation struct {
	ID string `json:"id,omitempty"` // ID of the operation, which is unique among all kinds
	// Kind of the change.
	Kind string `json:"kind" enum:"join,replicate,retire-disk,remove-host,rebuild,move,pending-upgrade,upgrade,rotate-secrets,pending,vm,backup,save-changes,verify-backup,restore,import-image,verify-site,repair-volume,update,repair-ceph,restore-openstack,stage-release,install-host,lock-host,restart-host,encrypt-host,campaign"`
	// The change, as in the audit log: create VM, resize VM, and so on.
	Action  string `json:"action,omitempty"`
	Subject string `json:"subject"`      // affected object, such as a host, a disk, a VM or a component
	By      string `json:"by,omitempty"` // requester, as in the audit log: operator/NAME or manager/NAME

	// State of the operation. One that was canceled has failed, unless it was complete already.
	State    State  `json:"state,omitempty" enum:"running,done,failed"`
	Step     string `json:"step"`               // current step, in a few words; empty once it has ended
	Progress int    `json:"progress,omitempty"` // progress of the step in percent, if it can be measured
	Blocker  string `json:"blocker,omitempty"`  // why it cannot continue, and the command that helps

	Cancelable bool `json:"cancelable,omitempty"` // the current step can be canceled
	// The operation was canceled; it keeps running until it has cleaned up.
	Canceled bool `json:"canceled,omitempty"`

	Started time.Time `json:"started,omitzero"` // time of the request
	Ended   time.Time `json:"ended,omitzero"`   // absent while it runs
	Error   string    `json:"error,omitempty"`  // why it has failed; present already while it cleans up
	// Cause of the error or of the blocker, if it has a code.
	Code Code `json:"code,omitempty" enum:"canceled,interrupted,paused,no-disk-space,workload-started,hidden-backups"`

	// ID of the operation for which this one holds a resource. Lists have only that operation.
	PartOf string `json:"partOf,omitempty"`
}

// The codes of operations, beside [CodeCanceled].
const (
	CodeInterrupted   Code = "interrupted"    // the controller restarted or failed over during the operation
	CodeNotCancelable Code = "not-cancelable" // the operation has ended, or its current step cannot be canceled
	CodePaused        Code = "paused"         // the operation continues only when a person resumes it
)

// RemoveHost is the kind of a departure's operation.
const RemoveHost = "remove-host"

// PendingChange is the kind of an operation that has not started, and that starts by itself. Its step has the reason.
// It has a blocker only if a host must be updated first.
const PendingChange = "pending"

// HasEnded reports whether the operation is done or has failed.
func (o Operation) HasEnded() bool { return o.State == Done || o.State == Failed }

// Status returns the state for people. It distinguishes an operation that is canceled, paused or blocked.
func (o Operation) Status() string {
	switch {
	case o.State == Failed && (o.Canceled || o.Code == CodeCanceled):
		return "canceled"
	case o.HasEnded():
		return string(o.State)
	case o.Canceled:
		return "canceling"
	case o.Code == CodePaused:
		return "paused"
	case o.Blocker != "":
		return "blocked"
	}
	return string(o.State)
}

// Duration returns how long the operation has run.
func (o Operation) Duration(now time.Time) time.Duration {
	if o.HasEnded() {
		now = o.Ended
	}
	return max(now.Sub(o.Started), 0)
}

// Describe returns the step with its progress and blocker.
func (o Operation) Describe() string {
	text := o.Step
	if o.Progress > 0 {
		text += fmt.Sprintf(" (%d %%)", o.Progress)
	}
	if o.Blocker != "" {
		text += ": " + o.Blocker
	}
	return text
}
