package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
)

func hostRollbackCommand() *cobra.Command {
	var force bool
	var wait waitFlag
	c := &cobra.Command{
		Use:               "rollback HOST",
		Short:             "Roll a host back to the release in its other slot",
		Args:              Exact(1),
		ValidArgsFunction: first(hosts),
	}
	c.Long = "Roll a host back to the release in its other slot. The host restarts gracefully, as with roost host\n" +
		"restart, and refuses the release that it leaves until you run roost host clear."
	format := WideFlag(c)
	c.Flags().BoolVar(&force, "force", false, forceQuorumHelp)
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
		h, err := site.Rollback(c.Context(), before.ID, force)
		if err != nil {
			return err
		}
		asked := fmt.Sprintf("Host %s will restart from %s into %s, the release in its other slot.",
			h.Name, releaseName(before.Software.Running), releaseName(before.Software.Fallback))
		if !wait.on {
			return printAsked(c, h, asked, *format)
		}
		fmt.Fprintln(c.ErrOrStderr(), asked)
		h, err = wait.awaitStart(c, site, before, func(h *api.Host) error { return returned(before, h) })
		if err != nil {
			return err
		}
		return printHost(c, h, *format)
	}
	return c
}

// returned returns nil once a host runs the release of its other slot.
func returned(before, h *api.Host) error {
	switch {
	case h.Software.Rollback == "" && h.Software.Phase == "refused":
		return &gaveUp{fmt.Errorf("host %s refuses: %s", h.Name, h.Software.Error)}
	case h.BootID == before.BootID || !well(before, h):
		return errors.New("not yet")
	case h.Software.Phase == "rolling-back" || h.Software.Phase == "returned":
		return errors.New("not yet") // the update engine still collects evidence
	case releaseName(h.Software.Running) != releaseName(before.Software.Fallback):
		return &gaveUp{fmt.Errorf("host %s restarted, but runs %s; for details, run roost host show %[1]s",
			h.Name, releaseName(h.Software.Running))}
	}
	return nil
}

func releaseName(r *api.Release) string {
	if r == nil {
		return "an unknown release"
	}
	return r.Name + " " + string(r.Version)
}

// printAsked prints what a host was asked to do. The host's record has not changed yet and would look as if nothing
// had happened, so only programs get it.
func printAsked(c *cobra.Command, h *api.Host, asked, format string) error {
	if format == "json" || format == "yaml" {
		fmt.Fprintln(c.ErrOrStderr(), asked)
		return printHost(c, h, format)
	}
	_, err := fmt.Fprintf(c.OutOrStdout(),
		"%s\n  roost host list --watch%s   shows its progress; --wait waits for the end\n",
		asked, ofSameSite(c))
	return err
}
