package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func vmStartCommand() *cobra.Command {
	c := &cobra.Command{Use: "start VM", Short: "Start a VM", Example: "  roost vm start web", Args: cli.Exact(1)}
	return changeVM(c, "VM %s is running.", func(site *client.Client, args []string) (*api.VMOperation, error) {
		return site.StartVM(c.Context(), args[0])
	})
}

func vmStopCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "stop VM", Short: "Shut a VM down",
		Long: "Ask the guest to shut down, and power it off if it still runs after three minutes. A VM that another " +
			"client has created gets one minute, unless its image has the property os_shutdown_timeout.\n\n" +
			"A VM in the state installing is powered off at once, and runs from its disk for up to a minute. Its " +
			"next start boots the installer again.\n\n" +
			"--force powers the VM off at once, also during a shutdown. Data that the guest has not written is lost.",
		Example: "  roost vm stop web\n  roost vm stop web --force", Args: cli.Exact(1),
	}
	force := c.Flags().Bool("force", false, "power it off without waiting for the guest")
	return changeVM(c, "VM %s is stopped.", func(site *client.Client, args []string) (*api.VMOperation, error) {
		if *force {
			return site.PowerOffVM(c.Context(), args[0])
		}
		return site.StopVM(c.Context(), args[0])
	})
}

func vmRestartCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "restart VM", Short: "Restart a VM",
		Long:    "Ask the guest to shut down, and start it again. A guest that still runs after two minutes is reset.",
		Example: "  roost vm restart web", Args: cli.Exact(1),
	}
	var in api.VMRestartRequest
	c.Flags().BoolVar(&in.Force, "force", false, "reset it without a shutdown; this also starts a VM that has failed")
	return changeVM(c, "VM %s has restarted.", func(site *client.Client, args []string) (*api.VMOperation, error) {
		return site.RestartVM(c.Context(), args[0], in)
	})
}
