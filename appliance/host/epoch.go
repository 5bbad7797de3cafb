package host

import (
	"encoding/json"
	"errors"
	"fmt"

	"roost/appliance/trust"
)

// epochFile holds the highest epoch of a controller that this host has obeyed.
const epochFile = "epoch.json"

var errStaleEpoch = errors.New("cannot obey this controller")

// Epochs keeps a host from obeying a controller that is not the active one any more: one that was paused or cut off, or
// one of a site that was restored on other machines.
type Epochs struct {
	Dir trust.Dir // of the identity

	known int64
	read  bool
}

func (e *Epochs) accept(epoch int64) error {
	if e == nil || epoch == 0 {
		return nil
	}
	if !e.read {
		b, err := e.Dir.Read(epochFile)
		if err != nil || json.Unmarshal(b, &e.known) != nil {
			e.known = 0 // the active controller says it again
		}
	}
	e.read = true
	switch {
	case epoch < e.known:
		return fmt.Errorf(
			"%w: its epoch is %d, and this host has obeyed one of epoch %d; "+
				"if the site was restored elsewhere, switch this controller off; if this one was put back from an image of its disk, "+
				"run roost site backup FILE and roost site restore FILE on it", errStaleEpoch, epoch, e.known,
		)
	case epoch > e.known:
		if err := e.Dir.Write(epochFile, fmt.Appendln(nil, epoch)); err != nil {
			return fmt.Errorf("cannot note the epoch of the controller: %w", err)
		}
		e.known = epoch
	}
	return nil
}
