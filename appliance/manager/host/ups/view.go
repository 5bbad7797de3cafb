package ups

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/images/durable"
)

// viewFile has the [view] of a controller's agent, relative to the root.
const viewFile = "run/roost/ups/view.json"

// viewLifetime is the age at which a view no longer counts, because the daemon has stopped or hangs.
const viewLifetime = 15 * time.Second

// view is what the agent of a controller passes to its control plane, which is another process.
type view struct {
	Own          api.UPSStatus `json:"own"`                    // reading of this controller
	Site         api.UPSStatus `json:"site"`                   // reading of any controller
	WasOnBattery bool          `json:"wasOnBattery,omitempty"` // source in the last reading with contact
	Due          bool          `json:"due,omitempty"`          // the site must shut down
	Waiting      string        `json:"waiting,omitempty"`      // reason that workloads wait after an outage
}

func (v view) write(root string) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return linux.Replace(filepath.Join(root, viewFile), text, 0o644)
}

// SiteReading returns the reading of any controller, as the agent below root last saw it.
func SiteReading(root string) api.UPSStatus { return readView(root).Site }

func readView(root string) (v view) {
	file := filepath.Join(root, viewFile)
	info, err := os.Stat(file)
	if err == nil && time.Since(info.ModTime()).Abs() < viewLifetime {
		if found, err := durable.ReadJSON(os.ReadFile, file, &v); found && err == nil {
			return v
		}
	}
	missing := unknown("the daemon of the controller has not read the UPS")
	return view{Own: missing, Site: missing}
}
