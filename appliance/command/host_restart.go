package command

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/fault/hold"
)

const forceQuorumHelp = "proceed even if the site loses quorum without this host"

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
	c.Long = "Restart a host gracefully: pods get their preStop hooks, SIGTERM and their grace period, VMs are shut " +
		"down, then databases and storage stop. If the host is busy, for example recovering data, it first waits " +
		"up to 30 minutes; roost host show shows the reason.\n\n" +
		"--now skips that wait. It also applies to an update that is waiting to restart the host.\n\n" +
		"The restart is refused if the site would lose quorum because another voter is down or about to restart."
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
		risk := dataRisk(c.Context(), site, before)
		if dry {
			t := stopTable(before)
			if risk != "" {
				t.Rows = append(t.Rows, []string{before.Name, "risks", cli.Printable(risk)})
			}
			if risk := quorumRisk(c.Context(), site, before); risk != "" {
				t.Rows = append(t.Rows, []string{before.Name, "needs --force", cli.Printable(risk)})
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
		if !wait.On {
			return printAccepted(c, h, fmt.Sprintf("Host %s will restart.", h.Name), *format)
		}
		h, err = awaitBoot(c, &wait, site, before, func(h *api.Host) error { return restarted(before, h) })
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
	alarms, _, err := site.Alarms(ctx, true)
	if err != nil || len(alarms) == 0 {
		return ""
	}
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return ""
	}
	if held := hold.Of(pointers(alarms), pointers(hosts), nil).On(h); held.HoldsAll() {
		return held.String()
	}
	return ""
}

// quorumRisk returns why the site would lose quorum without a host. It returns "" if it would not or the site cannot
// be queried.
func quorumRisk(ctx context.Context, site *client.Client, h *api.Host) string {
	status, err := site.Status(ctx)
	if err != nil || status.Store == nil {
		return ""
	}
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return ""
	}
	return h.QuorumRisk(pointers(hosts), pointers(status.Store.Members))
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
		t.Rows = [][]string{{h.Name, "unknown", "the host's release does not report the impact of a restart"}}
		return t
	}
	for _, part := range []struct {
		label string
		list  []string
	}{{"waits for", h.Stop.Wait}, {"stops", h.Stop.Stops}, {"loses", h.Stop.Lost}, {"keeps", h.Stop.Stays}} {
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

// restarted returns nil once a requested restart is complete.
func restarted(before, h *api.Host) error {
	if h.Restart != nil || h.BootID == before.BootID || !recovered(before, h) {
		return errors.New("not yet")
	}
	return nil
}
