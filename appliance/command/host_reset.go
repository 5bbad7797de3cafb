package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func hostResetCommand() *cobra.Command {
	var want api.AdminRequest
	var wait cli.Wait
	var yes bool
	c := &cobra.Command{
		Use: "reset HOST", Short: "Remove a host from the site and erase its disks",
		Long: "Erase a host for return or resale. The site first moves its workloads, data and roles to other hosts, and " +
			"forgets it; until then, roost host unlock cancels the reset. The host then restarts, erases its Ceph " +
			"disks and its system disk, and powers off. It stays on if a disk fails.\n\n" +
			"The disks are overwritten with zeros, which can take hours. To press the reset " +
			"button of a machine, see roost host power.",
		Example: "  roost host reset worker-0 --dry-run\n  roost host reset worker-0 --wait",
		Args:    cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.WideFlag(c)
	f := c.Flags()
	f.BoolVar(&want.DryRun, "dry-run", false, "only show the impact and any blockers")
	f.BoolVar(&want.Force, "force", false, "override blockers, and delete pods immediately")
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	wait.Define(c, "wait until the host has left the site")
	verb := adminVerb{effects: func(h *api.Host) [][]string {
		return [][]string{{h.Name, "erases", "its system disk with all local data, and the disks of its OSDs"}}
	}}
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		result, err := site.Reset(c.Context(), args[0], api.AdminRequest{DryRun: true, Force: want.Force})
		if err != nil {
			return err
		}
		if want.DryRun {
			return verb.impactTable(result).Print(c.OutOrStdout(), *format)
		}
		h := result.Host
		if err := api.Refusal("reset", h.Name, result.Blockers, want.Force); err != nil {
			return err
		}
		verb.printImpact(c.ErrOrStderr(), result)
		if err := cli.Confirm(c, yes, "Erase host "+h.Name+"? This cannot be undone."); err != nil {
			return err
		}
		result, err = site.Reset(c.Context(), h.ID, want)
		if err != nil {
			return err
		}
		message := "Host %s erases its disks, and powers off when that is complete.\n"
		if leaves := result.Host.Lock.Forget; leaves && !wait.On {
			message = "Host %s is being drained. It then erases its disks and powers off; roost host unlock %[1]s " +
				"cancels that.\n"
		} else if leaves {
			if err := awaitRemoval(c, &wait, site, h); err != nil {
				return err
			}
		}
		_, err = fmt.Fprintf(c.ErrOrStderr(), message, h.Name)
		return err
	}
	return c
}
