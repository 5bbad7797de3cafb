package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func operatorRotateCommand() *cobra.Command {
	rotate := &cobra.Command{
		Use: "rotate OPERATOR", Short: "Replace an operator's personal credentials for Ceph and OpenStack",
		Long: "Replace an operator's personal credentials for Ceph and OpenStack, for example after a leak. Their " +
			"key for Roost does not change. Their Keystone user is deleted, with its application credentials and " +
			"key pairs; VMs, volumes and buckets remain. It needs the role admin.\n\n" + retirementHelp,
		Example: "  roost operator rotate bob", Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeOperators),
	}
	yes := rotate.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	rotate.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		o, err := findOperator(c.Context(), site, args[0])
		if err != nil {
			return err
		}
		if err := confirmRetirement(c, o, *yes); err != nil {
			return err
		}
		o, err = site.RotateCredentials(c.Context(), o.Fingerprint)
		if err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "The personal credentials of %s are being replaced. roost ceph access and "+
			"roost openstack credentials write the new ones.\n", o.Name)
		printCredentials(c.OutOrStdout(), o)
		return nil
	}
	return rotate
}

const retirementHelp = "If the site still has credentials that all operators of a role share, this also retires " +
	"them. The command states that first, and asks for confirmation on a terminal."

// requestAccess returns the caller's personal credentials for Ceph or OpenStack.
func requestAccess(c *cobra.Command, site *client.Client, component string) (*api.Credentials, error) {
	return site.Access(c.Context(), component, api.CredentialRequest{Schema: 1, Personal: true})
}
