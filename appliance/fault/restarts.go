package fault

import (
	"fmt"
	"time"

	"roost/appliance/api"
)

const (
	manyBoots = 3 // within bootsTime
	bootsTime = time.Hour
)

// restarts finds a host that restarts again and again although nobody asks for it.
func (f *findings) restarts(h *api.Host) {
	n := len(h.Boots)
	if n < manyBoots {
		return
	}
	if age := f.facts.Time.Sub(h.Boots[n-manyBoots]); age > bootsTime || age < -skew { // the clock was set back
		return
	}
	f.add(fromRecords, "host-restarts", "host/"+h.ID, names{"HOST": h.Name},
		fmt.Sprintf("%s: it restarted %d times within an hour, and nobody asked for it", h.Name, manyBoots))
}
