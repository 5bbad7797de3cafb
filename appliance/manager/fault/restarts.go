package fault

import (
	"fmt"
	"time"

	"roost/appliance/api"
)

const (
	restartThreshold = 3 // unplanned restarts within restartWindow
	restartWindow    = time.Hour
)

// restarts reports a host with repeated unplanned restarts.
func (f *collector) restarts(h *api.Host) {
	n := len(h.Boots)
	if n < restartThreshold {
		return
	}
	// the clock was set back
	if age := f.facts.Time.Sub(h.Boots[n-restartThreshold]); age > restartWindow || age < -skew {
		return
	}
	f.add(fromRecords, "host-restarts", "host/"+h.ID, placeholders{"HOST": h.Name},
		fmt.Sprintf("%s: restarted unexpectedly %d times within an hour", h.Name, restartThreshold))
}
