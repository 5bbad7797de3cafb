package ceph

import (
	"errors"
	"time"
)

// stallTimeout is how long the inspection of a disk may take. The kernel gives a command as long.
const stallTimeout = 30 * time.Second

var errStalled = errors.New("it does not respond")

// inspectDisk returns the contents of a disk. A read cannot be canceled, so one that stalls is left behind, and the
// disk counts as unreadable until it ends. Otherwise one disk would block all steps and health checks.
func (a *Agent) inspectDisk(path string) (*contents, error) {
	if earlier, stalled := a.stalls.Load(path); stalled {
		select {
		case <-earlier.(chan struct{}):
			a.stalls.CompareAndDelete(path, earlier)
		default:
			return nil, errStalled
		}
	}
	var found *contents
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		found, err = a.readDisk(path)
	}()
	select {
	case <-done:
		return found, err
	case <-time.After(stallTimeout):
		a.stalls.Store(path, done)
		return nil, errStalled
	}
}
