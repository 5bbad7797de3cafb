package command

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/component/ceph"
)

// Ceph returns the roost ceph command.
func Ceph() *cobra.Command {
	var dir string
	access := &cobra.Command{
		Use:     "access [DIR]",
		Aliases: []string{"credentials"},
		Short:   "Get credentials for ceph, rados, rbd and S3 clients",
		Long: "Write ceph.conf and the keyrings of the Ceph users that your role may use:\n\n" +
			"  admin     client.admin, with full access\n" +
			"  operator  client.volumes for block device pools, client.files for CephFS\n" +
			"  reader    client.reader, read-only\n\n" +
			"If the site has an S3 gateway, s3.env contains the keys of its first user as shell variables, and " +
			"ca.crt contains the CA certificate of the gateway. The keys do not expire; they are valid until the " +
			"Ceph cluster is recreated.",
		Example: "  roost ceph access edge-ceph\n" +
			"  ceph --conf edge-ceph/ceph.conf --keyring edge-ceph/ceph.client.admin.keyring status\n" +
			"  . edge-ceph/s3.env && aws s3 ls",
		Args: cli.PathArg("dir", &dir),
	}
	access.Flags().StringVar(&dir, "dir", ".", "output directory, same as DIR; the keys are readable only by you")
	access.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		credentials, err := site.Access(c.Context(), "ceph", api.CredentialRequest{Schema: 1})
		if err != nil {
			return err
		}
		if dir, err = filepath.Abs(dir); err != nil {
			return fmt.Errorf("cannot write Ceph credentials: %w", err)
		}
		files, err := ceph.NewAccess(credentials, dir)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("cannot write Ceph credentials: %w", err)
		}
		for name, text := range files.Files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				return fmt.Errorf("cannot write Ceph credentials: %w", err)
			}
		}
		fmt.Fprintf(c.OutOrStdout(), "Wrote the keyrings of %s to %s.\n", strings.Join(files.Users, " and "), dir)
		return nil
	}
	return cli.Noun("ceph", "Access and repair the site's Ceph cluster", access, cephRaiseFullRatioCommand(),
		cephRebuildCommand(), cephRestartOSDCommand(), cephRecreateOSDCommand(), cephResetMonitorCommand(),
		cephPruneCommand())
}
