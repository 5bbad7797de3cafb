package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func operatorRotateCommand() *cobra.Command {
	return &cobra.Command{
		Use: "rotate OPERATOR", Short: "Replace an operator's personal credentials for Ceph and OpenStack",
		Long: "Replace an operator's personal credentials for Ceph and OpenStack, for example after a leak. Their " +
			"key for Roost does not change. Their Keystone user is deleted, with its application credentials and " +
			"key pairs; VMs, volumes and buckets remain. It needs the role admin.",
		Example: "  roost operator rotate bob", Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeOperators),
		RunE: func(c *cobra.Command, args []string) error {
			site, err := connect(c)
			if err != nil {
				return err
			}
			defer site.Close()
			o, err := findOperator(c.Context(), site, args[0])
			if err != nil {
				return err
			}
			if o, err = site.RotateCredentials(c.Context(), o.Fingerprint); err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "The personal credentials of %s are being replaced. roost ceph access and "+
				"roost openstack credentials write the new ones.\n", o.Name)
			listCredentials(c.OutOrStdout(), o)
			return nil
		},
	}
}

func operatorRetireSharedCommand() *cobra.Command {
	retire := &cobra.Command{
		Use: "retire-shared", Short: "Invalidate the credentials for Ceph and OpenStack that operators share",
		Long: "Invalidate the keys of Ceph's client.admin, client.volumes, client.files and client.reader, the " +
			"shared S3 key, and the Keystone users admin, operator and reader. Sites that ran Ceph or OpenStack " +
			"before release 0.4 have them, and removing an operator does not end that access.\n\n" +
			"First give every program that uses them other credentials. VMs, pods and their volumes do not depend " +
			"on them. The command needs the role admin. It cannot be undone, and the site then refuses a rollback " +
			"to release 0.3.",
		Example: "  roost operator retire-shared", Args: cli.Exact(0),
	}
	yes := retire.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	retire.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		if err := confirm(c, *yes, "Programs that use the shared credentials lose access, and the site can no "+
			"longer roll back to release 0.3. Retire them?"); err != nil {
			return err
		}
		if _, err := site.RetireSharedCredentials(c.Context()); err != nil {
			return err
		}
		fmt.Fprintln(c.OutOrStdout(), "The site issues only personal credentials, and its hosts invalidate the "+
			"shared ones. roost ceph access and roost openstack credentials write yours.")
		return nil
	}
	return retire
}

const personalUsage = "get personal credentials on a site that still has shared ones"

// requestAccess returns the caller's credentials for Ceph or OpenStack.
func requestAccess(c *cobra.Command, site *client.Client, component string, personal bool) (*api.Credentials, error) {
	issued, err := site.Access(c.Context(), component, api.CredentialRequest{Schema: 1, Personal: personal})
	if err == nil && personal && !issued.Personal {
		err = errors.New("cannot get personal credentials: the site's release has only shared ones; update the " +
			"site, or omit --personal")
	}
	return issued, err
}
