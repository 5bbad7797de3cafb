package command

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/component/access"
	"roost/images/filesystem"
	"roost/images/output"
)

// OpenStack returns the roost openstack command.
func OpenStack() *cobra.Command {
	credentials := &cobra.Command{
		Use:   "credentials DIR",
		Short: "Get credentials for the site's OpenStack cloud",
		Long: "Write credentials to DIR, readable only by you: clouds.yaml, openrc for shells, and ca.crt, the " +
			"site's CA certificate. The request is recorded in the audit log. Your permissions apply to the admin " +
			"project and to the projects in the site configuration, and depend on your role:\n\n" +
			"  admin     full access\n" +
			"  operator  member\n" +
			"  reader    reader\n\n" +
			"The credentials are personal, and end when you are removed, your role changes, or you rotate them.",
		Example: "  roost openstack credentials ~/edge\n  cd ~/edge && OS_CLOUD=edge openstack server list",
		Args:    cli.OutputArg(cli.Exact(1)),
		RunE: func(c *cobra.Command, args []string) error {
			site, err := connect(c)
			if err != nil {
				return err
			}
			defer site.Close()
			record, err := site.Site(c.Context())
			if err != nil {
				return err
			}
			issued, err := requestAccess(c, site, "openstack")
			if err != nil {
				return err
			}
			cloud, err := access.NewOpenStack(record.Name, issued)
			if err != nil {
				return err
			}
			dir, err := filepath.Abs(args[0])
			if err != nil {
				return fmt.Errorf("cannot write credentials: %w", err)
			}
			return saveCredentials(dir, cloud)
		},
	}
	return cli.Noun("openstack", "Access and restore the site's OpenStack cloud",
		credentials, openstackRestoreCommand(), openstackMoveDisksCommand())
}

func saveCredentials(dir string, cloud *access.OpenStack) error {
	ca := filepath.Join(dir, "ca.crt")
	clouds, err := cloud.Clouds(ca)
	if err != nil {
		return err
	}
	if err := filesystem.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("cannot write credentials: %w", err)
	}
	err = cloudsOutput().WriteDir(dir, []output.File{
		{Name: "clouds.yaml", Data: clouds, Perm: 0o600},
		{Name: "ca.crt", Data: cloud.Root(), Perm: 0o600},
		{Name: "openrc", Data: cloud.Shell(ca), Perm: 0o600},
	})
	if err != nil {
		return fmt.Errorf("cannot write credentials: %w", err)
	}
	return nil
}
