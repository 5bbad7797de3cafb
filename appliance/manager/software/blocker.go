package software

import "roost/appliance/api"

// blocker is the reason why a running update starts no further host. The zero value means that nothing blocks it.
type blocker struct {
	reason string
	code   api.Code
	alarm  string // kind of alarm that an operator can make the update ignore
}

// outsideWindow returns the blocker of a host that the update window holds back.
func outsideWindow(reason string) blocker {
	return blocker{reason: reason, code: api.CodeOutsideWindow}
}

// blockedByAlarm returns a blocker that ends once the update ignores a kind of alarm. It appends the command for that
// to the reason.
func blockedByAlarm(reason, kind string) blocker {
	reason += " with roost update resume --despite " + kind // frozen: release 0.4 reads the kind after the flag
	return blocker{reason: reason, code: api.CodeBlockedByAlarm, alarm: kind}
}

// record makes the blocker the reason of an update.
func (b blocker) record(u *api.Update) {
	u.SetReason(b.code, b.reason)
	u.BlockedBy = b.alarm
}
