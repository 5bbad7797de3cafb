package command

import (
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

func hostUnlockCommand() *cobra.Command {
	return adminVerb{
		use:   "unlock HOST",
		short: "Let pods and virtual machines run on a host again",
		long: "Let pods and virtual machines run on a host again. This also takes back a lock that is not\n" +
			"complete yet.",
		example: "  roost host unlock worker-0",
		request: (*client.Client).Unlock,
		wait:    "wait until the host is available",
		done: func(h *api.Host) error {
			if h.Availability != api.Available {
				return errors.New("not yet")
			}
			return nil
		},
	}.command()
}
