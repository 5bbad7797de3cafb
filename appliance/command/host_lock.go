package command

import (
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

func hostLockCommand() *cobra.Command {
	return adminVerb{
		use:   "lock HOST",
		short: "Keep pods and virtual machines away from a host, for example to work on it",
		long: "Keep pods and virtual machines away from a host, for example to work on it. No new ones start\n" +
			"there. Pods are evicted as by kubectl drain: their disruption budgets hold, and those of DaemonSets\n" +
			"and of the cluster itself stay. Virtual machines are shut down until the host is unlocked. The host\n" +
			"goes on reporting and gets updates; it stays locked when it restarts.\n\n" +
			"The host is locked once all have left. Until then roost host show says which are left, and why.",
		example: "  roost host lock worker-0 --dry-run\n  roost host lock worker-0 --wait=30m",
		request: (*client.Client).Lock,
		force: "override objections, and end pods at once, regardless of disruption budgets; " +
			"those without a controller are lost",
		wait: "wait until all pods and virtual machines have left",
		effects: func(h *api.Host) [][]string {
			var rows [][]string
			if h.Stop != nil {
				for _, what := range h.Stop.Loads {
					rows = append(rows, []string{h.Name, "must leave", what})
				}
			}
			return rows
		},
		accepted: func(h *api.Host) string { return "Host " + h.Name + " is being locked." },
		done: func(h *api.Host) error {
			switch {
			case h.Lock == nil:
				return &permanentError{errors.New("host " + h.Name + " was unlocked meanwhile")}
			case h.Administrative != api.Locked || len(h.Lock.Left) > 0:
				return errors.New("not yet")
			}
			return nil
		},
	}.command()
}
