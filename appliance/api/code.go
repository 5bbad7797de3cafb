package api

import (
	"errors"
	"fmt"
)

// Code identifies the cause of an error or of a state, for programs that decide by it. A code keeps its meaning in
// later releases, whereas the sentence beside it may change. Most causes have no code, and a later release may add
// codes, so a program treats an unknown code like none.
type Code string

// The codes of errors.
const (
	CodeNoRoute      Code = "no-route"      // the server has no such route; it may run an earlier release
	CodeUnknownField Code = "unknown-field" // the request has a field that the server does not support
	CodeCanceled     Code = "canceled"      // an operator canceled the operation

	CodeNoDiskSpace       Code = "no-disk-space"      // the storage has no room for a disk
	CodeWorkloadStarted   Code = "workload-started"   // a VM or pod started while its disks were read as unused
	CodeHiddenBackups     Code = "hidden-backups"     // the target may have more backups than it lists
	CodeControllerRetired Code = "controller-retired" // the hub refuses a controller that was retired from its site
	CodeTooManyCalls      Code = "too-many-calls"     // the site can take the hub's call only later
	CodeScreenCodeNeeded  Code = "screen-code-needed" // a waiting machine demands the code on its screen
	CodeAccessEnded       Code = "access-ended"       // the end date of the caller's access has passed
)

// The codes of the states of a host and its parts.
const (
	CodeNoReport            Code = "no-report"              // the host is offline, and no cause is known
	CodeRejoining           Code = "rejoining"              // the host is approved without an installation
	CodeLocked              Code = "locked"                 // a lock is the only reason to report
	CodeAwaitsControlPlanes Code = "awaits-control-planes"  // its components wait for control planes on other hosts
	CodeControlPlaneOnTrial Code = "control-plane-on-trial" // the control plane has not run long enough for a trial
	CodeNotStarted          Code = "not-started"            // the component of a health gate has no status yet
	CodeAwaitsRestore       Code = "awaits-restore"         // the site has lost data, and has not restored it yet
	CodeLeaseOff            Code = "lease-off"              // the configuration turns fencing by lease off
	CodeNoWatchdog          Code = "no-watchdog"            // the host cannot use its watchdog
)

// The codes of the states of updates and campaigns.
const (
	CodeAborted        Code = "aborted"          // an operator aborted the update
	CodeOutsideWindow  Code = "outside-window"   // the update window is closed, too short or invalid
	CodeBlockedByAlarm Code = "blocked-by-alarm" // the update would continue if it ignored a kind of alarm
	CodePauseRequested Code = "pause-requested"  // a person paused the campaign
	CodeStalled        Code = "stalled"          // the site is connected, but its update makes no progress
	CodeDeselected     Code = "deselected"       // the site no longer matches the campaign's selector
	CodeSkipsRelease   Code = "skips-release"    // the site would skip a release of Roost
)

// Errorf is [fmt.Errorf] for an error with this code. An error of the API gets its code from [Problem.WithCode].
func (c Code) Errorf(format string, args ...any) error {
	return c.Wrap(fmt.Errorf(format, args...))
}

// Wrap gives an error this code and keeps its text and its chain. It returns nil for nil.
func (c Code) Wrap(err error) error {
	if err == nil || c == "" {
		return err
	}
	return &codedError{code: c, err: err}
}

// In reports whether this is the code of err.
func (c Code) In(err error) bool { return c != "" && CodeOf(err) == c }

// CodeOf returns the code of the first error in err's chain that is a [Problem] or was made by a [Code]. It returns
// the empty code if there is no such error.
func CodeOf(err error) Code {
	if found, ok := errors.AsType[coded](err); ok {
		return found.errorCode()
	}
	return ""
}

// coded is an error that can have a code.
type coded interface {
	error
	errorCode() Code
}

// codedError is an error with a code that is not a response of the API.
type codedError struct {
	code Code
	err  error
}

func (e *codedError) Error() string   { return e.err.Error() }
func (e *codedError) Unwrap() error   { return e.err }
func (e *codedError) errorCode() Code { return e.code }
