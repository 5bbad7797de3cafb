package api

import "roost/images"

// BootLoader is the status of a host's boot loader and of its rescue partition.
type BootLoader struct {
	// State of the installed loader, compared with that of the running release.
	State   LoaderState   `json:"state" enum:"checking,current,pending,trial,failed"`
	Version string        `json:"version,omitempty"` // versions of the installed systemd-boot and shim
	Digest  images.Digest `json:"digest,omitempty"`  // digest of the installed loader
	// Digest of the loader that failed; the host does not try it again until an operator clears it.
	Refused images.Digest `json:"refused,omitempty"`
	Error   string        `json:"error,omitempty"` // reason for the state failed

	RescueReady bool `json:"rescueReady,omitempty"` // the rescue partition can boot the running release
	RescueBoot  bool `json:"rescueBoot,omitempty"`  // the host booted from the rescue partition, and not for a trial
}

// LoaderState is the state of a host's boot loader.
type LoaderState string

// States of a boot loader.
const (
	LoaderChecking LoaderState = "checking" // not examined in this boot yet
	LoaderCurrent  LoaderState = "current"  // the loader is that of the running release
	LoaderPending  LoaderState = "pending"  // the next planned restart tries the loader of the running release
	LoaderTrial    LoaderState = "trial"    // the host is restarting for that trial as part of an update
	LoaderFailed   LoaderState = "failed"   // the host keeps the installed loader
)

// Undecided reports whether the loader may still need a restart. It accepts nil.
func (l *BootLoader) Undecided() bool {
	return l != nil && (l.State == LoaderChecking || l.State == LoaderPending || l.State == LoaderTrial)
}

// RefusedLoader returns the digest of the boot loader that failed on the host, or "".
func (s Software) RefusedLoader() images.Digest {
	if s.Loader == nil {
		return ""
	}
	return s.Loader.Refused
}

// UpdatesLoader reports whether the host has committed the release of an update, and restarts again for its loader.
func (s Software) UpdatesLoader() bool {
	committed := s.Phase == UpdateCommitted && s.Wanted != nil && s.Running != nil &&
		s.Running.Digest == s.Wanted.Digest
	return s.Loader.Undecided() && (s.Loader.State == LoaderTrial || s.RestartForLoader && committed)
}
