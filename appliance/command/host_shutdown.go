package command

import (
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

func hostShutdownCommand() *cobra.Command {
	return adminVerb{
		use:   "shutdown HOST",
		short: "Shut down a host gracefully and power it off",
		long: "Shut down a host gracefully and power it off. Workloads and services stop in the same order as with " +
			"roost host restart. When the host is powered on again, it rejoins the site automatically.",
		example: "  roost host shutdown worker-0 --dry-run\n  roost host shutdown worker-0 --wait",
		request: (*client.Client).Shutdown,
		already: "shut down, or shutting down",
		force:   "override blockers",
		now:     "shut down immediately, even if the host is busy",
		wait:    "wait until the host is off",
		effects: func(h *api.Host) [][]string { return stopTable(h).Rows },
		accepted: func(h *api.Host) string {
			return "Host " + h.Name + " will shut down."
		},
		done: poweredOff,
	}.command()
}

// poweredOff reports whether a host is off. Its request remains until it has booted again.
func poweredOff(h *api.Host) follow.Progress {
	if h.Availability != api.Offline && h.Restart == nil {
		return follow.Failed(errors.New("host " + h.Name + " has booted again instead of staying off"))
	}
	return follow.Progress{Done: h.Availability == api.Offline}
}
