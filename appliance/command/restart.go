package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/fault/hold"
)

const forceQuorumHelp = "proceed even if the site loses its quorum without this host"

func hostRestartCommand() *cobra.Command {
	var now, dry, force bool
	var wait waitFlag
	c := &cobra.Command{
		Use:               "restart HOST",
		Aliases:           []string{"reboot"},
		Short:             "Restart a host gracefully, after showing the consequences",
		Args:              Exact(1),
		ValidArgsFunction: first(hosts),
	}
	c.Long = "Restart a host gracefully: pods get their preStop hooks, SIGTERM and their grace period, virtual\n" +
		"machines are shut down, then databases and storage stop. If the host is busy, for example recovering data, it\n" +
		"waits up to 30 minutes first; roost host show says for what.\n\n" +
		"--now skips that wait, also for an update that is waiting to restart the host.\n\n" +
		"A restart is refused if the site would lose its quorum, because another voter is down or about to restart."
	c.Example = "  roost host restart worker-0 --dry-run\n  roost host restart worker-0 --wait"
	format := WideFlag(c)
	f := c.Flags()
	f.BoolVar(&dry, "dry-run", false, "only show what would stop, what would be lost and what would be kept")
	f.BoolVar(&now, "now", false, "do not wait, even if the host is busy")
	f.BoolVar(&force, "force", false, forceQuorumHelp)
	wait.define(c, "wait until the host is back and available")
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		before, err := site.Host(c.Context(), args[0])
		if err != nil {
			return err
		}
		risk := riskOfRestart(c.Context(), site, before)
		if dry {
			t := stopTable(before)
			if risk != "" {
				t.Rows = append(t.Rows, []string{before.Name, "risks", Printable(risk)})
			}
			if risk := quorumRisk(c.Context(), site, before); risk != "" {
				t.Rows = append(t.Rows, []string{before.Name, "needs --force", Printable(risk)})
			}
			return t.Print(c.OutOrStdout(), *format)
		}
		tellStop(c.ErrOrStderr(), before)
		if risk != "" {
			fmt.Fprintf(c.ErrOrStderr(), "risks: %s\n", Printable(risk))
		}
		h, err := site.Restart(c.Context(), before.ID, now, force)
		if err != nil {
			return err
		}
		if !wait.on {
			return printAsked(c, h, fmt.Sprintf("Host %s will restart.", h.Name), *format)
		}
		h, err = wait.awaitStart(c, site, before, func(h *api.Host) error { return restarted(before, h) })
		if err != nil {
			return err
		}
		return printHost(c, h, *format)
	}
	return c
}

// riskOfRestart names the alarm because of which the host may have the last copy of something; empty: there is none, or
// the site cannot say.
func riskOfRestart(ctx context.Context, site *client.Client, h *api.Host) string {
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

// quorumRisk returns why the site would lose its quorum without a host; empty: it would not, or the site cannot say.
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

// stopTable lists the consequences of a restart, one in each row.
func stopTable(h *api.Host) Table {
	t := Table{Head: []string{"HOST", "RESTART", "WHAT"}, Value: h.Stop}
	if h.Stop == nil {
		t.Rows = [][]string{{h.Name, "unknown", "the release on the host does not report what a restart stops"}}
		return t
	}
	for _, part := range []struct {
		word string
		list []string
	}{{"waits for", h.Stop.Wait}, {"stops", h.Stop.Stops}, {"loses", h.Stop.Lost}, {"keeps", h.Stop.Stays}} {
		for _, what := range part.list {
			t.Rows = append(t.Rows, []string{h.Name, part.word, what})
		}
	}
	if len(t.Rows) == 0 {
		t.Rows = [][]string{{h.Name, "stops", "nothing that workloads use"}}
	}
	return t
}

// tellStop prints the consequences of a restart as text.
func tellStop(w io.Writer, h *api.Host) {
	for _, row := range stopTable(h).Rows {
		fmt.Fprintf(w, "%s: %s\n", row[1], row[2])
	}
}

// restarted returns nil once a requested restart is complete.
func restarted(before, h *api.Host) error {
	if h.Restart != nil || h.BootID == before.BootID || !well(before, h) {
		return errors.New("not yet")
	}
	return nil
}

// well reports whether a host serves again. A host that was unhealthy before the restart may still be degraded.
func well(before, h *api.Host) bool {
	return h.Availability == api.Available ||
		h.Availability == api.Degraded && (before.Availability == api.Degraded || before.Availability == api.Failed)
}

// gaveUp is the reason why waiting any longer is pointless.
type gaveUp struct{ error }

func (g *gaveUp) Unwrap() error { return g.error }

// awaitStart waits until arrived accepts the restarted host, and prints each change of its state. The site may be
// unreachable meanwhile, because the host may be its controller.
func (w *waitFlag) awaitStart(
	c *cobra.Command, site *client.Client, before *api.Host, arrived func(*api.Host) error,
) (*api.Host, error) {
	ctx, cancel := w.within(c.Context())
	defer cancel()
	last := ""
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		h, err := site.Host(ctx, before.ID)
		step := before.Name + ": the site does not answer"
		switch {
		case err == nil:
			step = strings.TrimSpace(fmt.Sprintf("%s: %s %s", h.Name, h.Availability, h.Reason))
		case api.NotFound.In(err), api.Denied.In(err):
			return nil, err
		}
		if step != last && ctx.Err() == nil {
			last = step
			fmt.Fprintln(c.ErrOrStderr(), step)
		}
		if err == nil {
			var end *gaveUp
			if err = arrived(h); err == nil || errors.As(err, &end) {
				return h, err
			}
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
			continue
		}
		if c.Context().Err() != nil {
			fmt.Fprintf(c.ErrOrStderr(), "Host %s continues without this command; roost host list%s shows its state.\n",
				before.Name, ofSameSite(c))
			return nil, c.Context().Err()
		}
		return nil, fmt.Errorf("timed out after %s; last known state: %s", w.limit, last)
	}
}
