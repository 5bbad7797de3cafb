package api

import "time"

// Limits of a soak.
const (
	DefaultSoak = time.Hour
	MaxSoak     = 7 * 24 * time.Hour
)

// Values of [Update].WaitsFor.
const (
	WaitsForWindow = "window"
	WaitsForSoak   = "soak"
)

// SkipRequest asks that an update no longer wait for its schedule.
type SkipRequest struct {
	Window bool `json:"window,omitempty"` // ignore the site's update window from now on
	Soak   bool `json:"soak,omitempty"`   // end the soak of the canaries
}

// Soak returns how long the canaries must run the release before other hosts start.
func (u *Update) Soak() time.Duration { return time.Duration(u.SoakSeconds) * time.Second }

// Expected returns the expected duration of the host's update, or 0 if it has no estimate.
func (h HostUpdate) Expected() time.Duration { return time.Duration(h.ExpectedSeconds) * time.Second }
