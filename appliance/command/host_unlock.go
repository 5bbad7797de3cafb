package command

import (
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

func hostUnlockCommand() *cobra.Command {
	return adminVerb{
		use:     "unlock HOST",
		short:   "Allow pods and VMs to run on a host again",
		long:    "Allow pods and VMs to run on a host again. This also cancels a lock that is still in progress.",
		example: "  roost host unlock worker-0",
		request: (*client.Client).Unlock,
		already: "unlocked",
		wait:    "wait until the host is available, and accepts pods and VMs",
		done:    resumed,
	}.command()
}

// resumed reports whether an unlocked host accepts workloads. A locked host is available too.
func resumed(h *api.Host) follow.Progress {
	if h.Lock != nil {
		return follow.Failed(errors.New("host " + h.Name + " was locked while waiting"))
	}
	return follow.Progress{Done: h.Availability == api.Available && !h.Cordoned}
}
