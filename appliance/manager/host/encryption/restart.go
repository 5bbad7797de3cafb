package encryption

import (
	"time"

	"roost/updater/boot"
)

const (
	// countedPause is how long a counted boot waits for its key. The loader may then find a release that can unseal.
	countedPause = 10 * time.Minute
	// maxTries is the most that a release can have. After more counted boots, the loader has no other release.
	maxTries = 9
)

// SealedBoot is a boot in which the state partition has remained sealed.
type SealedBoot struct {
	Started    boot.Started
	Restarts   uint8 // restarts since the partition was last open, without those of counted boots
	SecureBoot bool
}

// RestartAfter returns how long the host waits for its key before it restarts, or false if it waits indefinitely. A
// reset clears the PCRs, and may revive a TPM. The first one is immediate, because that is all that a host needs after
// a release whose kernel did not start.
//
// The loader counts the boots of a trial, so those are not in Restarts, and the fallback release has all of its own.
func (b SealedBoot) RestartAfter() (time.Duration, bool) {
	pauses := []time.Duration{0, 5 * time.Minute, 30 * time.Minute}
	switch {
	case b.Started.Trial:
		return countedPause, b.Started.Entry.Done <= maxTries
	case !b.SecureBoot || int(b.Restarts) >= len(pauses): // no restart turns Secure Boot on
		return 0, false
	}
	return pauses[b.Restarts], true
}
