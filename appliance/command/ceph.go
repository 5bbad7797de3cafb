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

// Ceph returns the verbs for the site's storage.
func Ceph() *cobra.Command {
	var dir string
	access := &cobra.Command{
		Use:   "access [DIR]",
		Short: "Get credentials for the site's Ceph: for ceph, rados, rbd and S3 clients",
		Long: "Write ceph.conf and the keyrings of the Ceph users that your role may use (admin: client.admin, full\n" +
			"access; operator: client.volumes for the pools of block devices, and client.files for the file system; reader:\n" +
			"client.reader, read-only). If the site has an S3 gateway, s3.env holds the keys of its first user as shell\n" +
			"variables, and ca.crt the certificate that verifies the gateway. The keys do not expire; they stay valid\n" +
			"until the site's Ceph is created anew.",
		Example: "  roost ceph access edge-ceph\n" +
			"  ceph --conf edge-ceph/ceph.conf --keyring edge-ceph/ceph.client.admin.keyring status\n" +
			"  . edge-ceph/s3.env && aws s3 ls",
		Args: cli.PathArg("dir", &dir),
	}
	access.Flags().StringVar(&dir, "dir", ".", "directory to write to, same as DIR; only you can read the keys")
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
			return fmt.Errorf("cannot write access to Ceph: %w", err)
		}
		files, err := ceph.NewAccess(credentials, dir)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("cannot write access to Ceph: %w", err)
		}
		for name, text := range files.Files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				return fmt.Errorf("cannot write access to Ceph: %w", err)
			}
		}
		fmt.Fprintf(c.OutOrStdout(), "You are %s; the keyrings are in %s.\n", strings.Join(files.Users, " and "), dir)
		return nil
	}
	return cli.Noun("ceph", "Use the site's Ceph", access)
}
