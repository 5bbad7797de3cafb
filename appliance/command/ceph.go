package command

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/component/access"
)

// Ceph returns the roost ceph command.
func Ceph() *cobra.Command {
	var dir string
	get := &cobra.Command{
		Use:     "access [DIR]",
		Aliases: []string{"credentials"},
		Short:   "Get credentials for ceph, rados, rbd and S3 clients",
		Long: "Write ceph.conf, the keyring of your personal Ceph user, and ceph.env, which selects both in a shell. " +
			"Your role determines the access:\n\n" +
			"  admin     everything\n" +
			"  operator  CephFS, and the block device pools except that of service groups\n" +
			"  reader    status only\n\n" +
			"If the site has an S3 gateway, s3.env contains your keys of its first user as shell variables, and " +
			"ca.crt contains the CA certificate of the gateway.\n\n" +
			"RBD and CephFS clients outside the site's subnets must be listed in the setting firewall.storage.\n\n" +
			"The keys end when you are removed, your role changes, or you rotate them.",
		Example: "  roost ceph access edge-ceph\n" +
			"  . edge-ceph/ceph.env && ceph status\n" +
			"  . edge-ceph/s3.env && aws s3 ls",
		Args: cli.PathArg("dir", &dir),
	}
	get.Flags().StringVar(&dir, "dir", ".", "output directory, same as DIR; the keys are readable only by you")
	get.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		credentials, err := requestAccess(c, site, "ceph")
		if err != nil {
			return err
		}
		dir, err = filepath.Abs(dir)
		if err != nil {
			return fmt.Errorf("cannot write Ceph credentials: %w", err)
		}
		files, err := access.NewCeph(credentials, dir)
		if err != nil {
			return err
		}
		if err := saveCephAccess(dir, files.Files); err != nil {
			return fmt.Errorf("cannot write Ceph credentials: %w", err)
		}
		fmt.Fprintf(c.OutOrStdout(), "Wrote the keyring of %s to %s.\n", files.User, dir)
		return nil
	}
	return cli.Noun("ceph", "Access and repair the site's Ceph cluster", get, cephRaiseFullRatioCommand(),
		cephRebuildCommand(), cephRestartOSDCommand(), cephRecreateOSDCommand(), cephResetMonitorCommand(),
		cephPruneCommand())
}
