package command

import (
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

func hostUnlockCommand() *cobra.Command {
	return adminVerb{
		use:     "unlock HOST",
		short:   "Allow pods and VMs to run on a host again",
		long:    "Allow pods and VMs to run on a host again. This also cancels a lock that is still in progress.",
		example: "  roost host unlock worker-0",
		request: (*client.Client).Unlock,
		already: "unlocked",
		wait:    "wait until the host is available",
		done: func(h *api.Host) error {
			if h.Availability != api.Available {
				return errors.New("not yet")
			}
			return nil
		},
	}.command()
}
