package command

import (
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

func hostLockCommand() *cobra.Command {
	return adminVerb{
		use:   "lock HOST",
		short: "Cordon and drain a host, for example for maintenance",
		long: "Cordon and drain a host, for example for maintenance. No new pods or VMs start on it. Pods are " +
			"evicted as with kubectl drain: disruption budgets are respected, and DaemonSet pods and the " +
			"cluster's own pods remain. VMs migrate live; those that cannot are shut down until the host is " +
			"unlocked. The host continues to " +
			"report its status and to receive updates, and stays locked across restarts.\n\n" +
			"The host is locked once it is drained. Until then, roost host show lists the remaining workloads and " +
			"why they remain.",
		example: "  roost host lock worker-0 --dry-run\n  roost host lock worker-0 --wait=30m",
		request: (*client.Client).Lock,
		already: "locked, or being locked",
		force: "override blockers and delete pods immediately, ignoring disruption budgets; pods without a " +
			"controller are lost",
		wait:     "wait until the host is drained",
		kind:     api.OperationLockHost,
		effects:  lockEffects,
		accepted: func(h *api.Host) string { return "Host " + h.Name + " is being locked." },
		done: func(h *api.Host) follow.Progress {
			progress := isLocked(h)
			progress.Done = progress.Done && len(h.Lock.Left) == 0
			return progress
		},
	}.command()
}

// lockEffects returns the impact of a lock as table rows.
func lockEffects(h *api.Host) [][]string {
	var rows [][]string
	if h.Stop != nil {
		for _, workload := range h.Stop.Workloads {
			effect := "must leave"
			if slices.Contains(h.Stop.ShutDown, workload) {
				effect = "shuts down"
			}
			rows = append(rows, []string{h.Name, effect, workload})
		}
		for _, workload := range h.Stop.Moves {
			rows = append(rows, []string{h.Name, "moves", workload})
		}
		for _, workload := range h.Stop.Pinned {
			rows = append(rows, []string{h.Name, "stops until the unlock", workload})
		}
	}
	return rows
}
