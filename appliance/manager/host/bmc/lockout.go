package bmc

import (
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// maxRefusals is the number of consecutive refused logins after which a password counts as wrong. iLO and iDRAC
// occasionally refuse a valid one, above all after their restart.
const maxRefusals = 3

func errDenied() error { return failure(api.BMCDenied, "the BMC refuses the user or the password") }

// loginPause returns the time between automatic logins after consecutive refusals. More logins could make the BMC lock
// the account.
func loginPause(refusals int) time.Duration {
	if refusals < maxRefusals {
		return time.Duration(min(refusals, 1)) * time.Minute
	}
	return sleep.Backoff{First: 5 * time.Minute, Max: time.Hour}.Delay(refusals - maxRefusals)
}

func (t *target) lockedOut() bool { return t.now.Sub(t.bmc.Checked).Abs() < loginPause(t.bmc.Refusals) }

// admit reports whether an automatic action may log in. Each action of a fence may do so once in spite of a pause. The
// caller has acquired the host.
func (s *hostState) admit(t *target, p api.Power) bool {
	attempt := t.host.BootID + " " + t.fence + " " + string(p)
	first := s.attempt != attempt
	s.attempt = attempt
	return first || t.bmc.Refusals < maxRefusals || !t.lockedOut()
}
