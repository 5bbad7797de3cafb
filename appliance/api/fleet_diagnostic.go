package api

import "time"

// Timing of a diagnostic link, which a controller without quorum opens to its hub.
const (
	// DiagnosticDelay is how long a controller is without quorum before it opens the link.
	DiagnosticDelay = 2 * time.Minute
	// DiagnosticHeartbeat is the interval of its heartbeats. It is short, because the link of a controller that was
	// powered off blocks a recovery until three are missed.
	DiagnosticHeartbeat = 20 * time.Second
)

// DiagnosticLink is the link of a controller without quorum. It carries only diagnosis and the recovery of the quorum.
type DiagnosticLink struct {
	Host  string    `json:"host"`  // host ID, from the controller's CA
	Name  string    `json:"name"`  // host name, as the controller states it
	Since time.Time `json:"since"` // start of the link
}

// PendingCalls is all that the hub sends on a diagnostic link. It sends it again whenever it changes.
type PendingCalls struct {
	Calls []Call `json:"calls,omitempty"` // calls that wait for the controller
}
