package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"reflect"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/api/hold"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

const forceQuorumHelp = "proceed even if the site loses quorum or data becomes unavailable"

func hostRestartCommand() *cobra.Command {
	var now, dry, force bool
	var wait cli.Wait
	c := &cobra.Command{
		Use:               "restart HOST",
		Aliases:           []string{"reboot"},
		Short:             "Show the impact of a restart, then restart a host gracefully",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	c.Long = "Restart a host gracefully: pods and VMs move to other hosts. Pods that remain get their preStop " +
		"hooks, SIGTERM and their grace period, and VMs that remain are shut down. Then databases and storage " +
		"stop. A host first waits " +
		"until Ceph can do without it, and up to 30 minutes for other work; roost host show shows the reason.\n\n" +
		"--now skips the wait and the move. It also applies to an update that is waiting to restart the host.\n\n" +
		"The restart is refused if the site would lose quorum because another voter is down or about to restart. " +
		"A host with Ceph is also refused while another one restarts, or has failed and left too few copies."
	c.Example = "  roost host restart worker-0 --dry-run\n  roost host restart worker-0 --wait"
	format := cli.WideFlag(c)
	f := c.Flags()
	f.BoolVar(&dry, "dry-run", false, "only show what a restart would stop, lose and keep")
	f.BoolVar(&now, "now", false, "restart immediately, even if the host is busy")
	f.BoolVar(&force, "force", false, forceQuorumHelp)
	wait.Define(c, "wait until the host is available again")
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		before, err := site.Host(c.Context(), args[0])
		if err != nil {
			return err
		}
		var needsForce string
		var reads sync.WaitGroup
		if dry {
			reads.Go(func() { needsForce = forceRisk(c.Context(), site, before) })
		}
		risk := dataRisk(c.Context(), site, before)
		reads.Wait()
		if dry {
			t := stopTable(before)
			if risk != "" {
				t.Rows = append(t.Rows, []string{before.Name, "risks", cli.Printable(risk)})
			}
			if needsForce != "" {
				t.Rows = append(t.Rows, []string{before.Name, "needs --force", cli.Printable(needsForce)})
			}
			return t.Print(c.OutOrStdout(), *format)
		}
		printStop(c.ErrOrStderr(), before)
		if risk != "" {
			fmt.Fprintf(c.ErrOrStderr(), "risks: %s\n", cli.Printable(risk))
		}
		h, err := site.Restart(c.Context(), before.ID, now, force)
		if err != nil {
			return err
		}
		if before.Restart != nil && reflect.DeepEqual(before.Restart, h.Restart) {
			printUnchanged(c, "a restart of host "+h.Name+" is already requested")
		}
		if !wait.On {
			defer printWaitHint(c, site, api.OperationRestartHost, h.Name)
			return printAccepted(c, h, fmt.Sprintf("Host %s will restart.", h.Name), *format)
		}
		h, err = awaitHost(c, &wait, site, before, func(h *api.Host) follow.Progress { return restarted(before, h) })
		if err != nil {
			return err
		}
		return printHost(c, h, *format)
	}
	return c
}

// dataRisk describes the alarm that indicates that the host may hold the last copy of some data. It returns "" if
// there is none or the site cannot be queried.
func dataRisk(ctx context.Context, site *client.Client, h *api.Host) string {
	var alarms []api.Alarm
	var hosts []api.Host
	var reads errgroup.Group
	reads.Go(func() (err error) {
		alarms, err = site.AlarmsHoldingAll(ctx)
		return err
	})
	reads.Go(func() (err error) {
		hosts, _, err = site.Hosts(ctx)
		return err
	})
	if reads.Wait() != nil {
		return ""
	}
	if held := hold.Of(pointers(alarms), pointers(hosts), nil).On(h); held.HoldsAll() {
		return held.String()
	}
	return ""
}

// forceRisk returns why the site would lose quorum or data would become unavailable without a host. It returns "" if
// neither applies or the site cannot be queried.
func forceRisk(ctx context.Context, site *client.Client, h *api.Host) string {
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return ""
	}
	quorum := ""
	if status, err := site.Status(ctx); err == nil && status.Store != nil {
		quorum = h.QuorumRisk(pointers(hosts), pointers(status.Store.Members))
	}
	return cmp.Or(quorum, h.DataRisk(pointers(hosts)))
}

func pointers[T any](list []T) []*T {
	out := make([]*T, len(list))
	for i := range list {
		out[i] = &list[i]
	}
	return out
}

// stopTable lists the impact of a restart, one item per row.
func stopTable(h *api.Host) cli.Table {
	t := cli.Table{Head: []string{"HOST", "IMPACT", "DETAIL"}, Value: h.Stop}
	if h.Stop == nil {
		t.Rows = [][]string{{h.Name, "unknown", "the host has not reported the impact of a restart"}}
		return t
	}
	for _, part := range []struct {
		label string
		list  []string
	}{
		{"waits for", h.Stop.Blockers}, {"waits for", h.Stop.Wait}, {"moves", h.Stop.Moves},
		{"stops", h.Stop.Stops}, {"loses", h.Stop.Lost}, {"keeps", h.Stop.Stays},
	} {
		for _, detail := range part.list {
			t.Rows = append(t.Rows, []string{h.Name, part.label, detail})
		}
	}
	if len(t.Rows) == 0 {
		t.Rows = [][]string{{h.Name, "stops", "nothing that workloads use"}}
	}
	return t
}

// printStop prints the impact of a restart as text.
func printStop(w io.Writer, h *api.Host) {
	for _, row := range stopTable(h).Rows {
		fmt.Fprintf(w, "%s: %s\n", row[1], row[2])
	}
}

// restarted reports whether a requested restart is complete.
func restarted(before, h *api.Host) follow.Progress {
	return follow.Progress{Done: h.Restart == nil && h.BootID != before.BootID && recovered(before, h)}
}
