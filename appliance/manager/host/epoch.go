package host

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"roost/appliance/trust"
)

// epochFile stores the highest controller epoch that this host has accepted.
const epochFile = "epoch.json"

var errStaleEpoch = errors.New("cannot accept orders from this controller")

// Epochs fences controllers that are no longer active: one that was paused or partitioned, or one of a site that was
// restored on other machines.
type Epochs struct {
	Dir trust.Dir // identity directory

	mu      sync.Mutex // guards the fields below
	highest int64
	loaded  bool
}

// HighestEpoch returns the highest epoch that the host with this identity directory has accepted, or 0 if unknown.
func HighestEpoch(dir trust.Dir) (epoch int64) {
	if b, err := dir.Read(epochFile); err != nil || json.Unmarshal(b, &epoch) != nil {
		return 0
	}
	return epoch
}

func (e *Epochs) accept(epoch int64) error {
	if e == nil || epoch == 0 {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.loaded {
		b, err := e.Dir.Read(epochFile)
		if err != nil || json.Unmarshal(b, &e.highest) != nil {
			e.highest = 0 // the active controller sends it again
		}
	}
	e.loaded = true
	switch {
	case epoch < e.highest:
		return fmt.Errorf(
			"%w: its epoch is %d, and this host has accepted epoch %d; "+
				"if the site was restored elsewhere, power this controller off; if it was restored from a disk image, "+
				"run roost site backup FILE and roost site restore FILE on it", errStaleEpoch, epoch, e.highest,
		)
	case epoch > e.highest:
		if err := e.Dir.Write(epochFile, fmt.Appendln(nil, epoch)); err != nil {
			return fmt.Errorf("cannot store the epoch of the controller: %w", err)
		}
		e.highest = epoch
	}
	return nil
}
