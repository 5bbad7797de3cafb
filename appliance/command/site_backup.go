package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/backup"
	"roost/appliance/certificate"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images/durable"
)

func siteBackupCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "backup FILE",
		Short: "Save a backup of the site to a file",
		Long: "Save a backup of the site to a file. It contains hosts, configurations, operators, component secrets " +
			"and Kubernetes objects, but no releases, volumes or databases. The file is encrypted, and the site's " +
			"root.key decrypts it: keep both, in different places. An existing file is replaced only when the new " +
			"one is complete.\n\n" +
			"The controller also creates a backup every hour and before every update, and keeps backups for the " +
			"last 24 hours and 7 days. It uploads them off-site if the site configuration (roost site config) " +
			"specifies an SMB share or an S3 bucket:\n\n" +
			"  backup:\n" +
			"    smb: {server: nas.example, share: backups,\n" +
			"      username: USER, password: SECRET}\n\n" +
			"  backup:\n" +
			"    s3: {endpoint: \"https://s3.example\", bucket: sites,\n" +
			"      accessKey: KEY, password: SECRET}",
		Args:    cli.Exact(1),
		Example: "  roost site backup /mnt/safe/mysite.backup",
		RunE: func(c *cobra.Command, args []string) error {
			own, site, err := connectWithContext(c)
			if err != nil {
				return err
			}
			defer site.Close()
			_, statErr := os.Lstat(args[0])
			m, size, err := fetchBackup(c.Context(), own, site, args[0])
			if err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "Saved site %s as of %s to %s (%s).\n",
				m.Site, m.Time.Local().Format(time.DateTime), args[0], cli.Size(size))
			if statErr == nil {
				fmt.Fprintln(c.ErrOrStderr(), "The existing file was replaced.")
			}
			return nil
		},
	}
}

// fetchBackup downloads a backup to a temporary file, verifies it and renames it to path.
func fetchBackup(
	ctx context.Context, own *client.Context, site *client.Client, path string,
) (m *backup.Manifest, size int64, err error) {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.partial")
	if err != nil {
		return nil, 0, fmt.Errorf("cannot save backup: %w", err)
	}
	defer os.Remove(file.Name()) // no effect after a successful rename
	defer file.Close()
	if err := site.Backup(ctx, file); err != nil {
		return nil, 0, err
	}
	b, size, err := checkBackup(file, own.Root)
	if err != nil {
		return nil, 0, err
	}
	if err := durable.Move(file.Name(), path); err != nil {
		return nil, 0, fmt.Errorf("cannot save backup: %w", err)
	}
	return &b.Manifest, size, nil
}

func checkBackup(file *os.File, root string) (*backup.Backup, int64, error) {
	roots, err := certificate.ParseChain([]byte(root))
	if err != nil || len(roots) != 1 {
		return nil, 0, errors.New("cannot verify backup: the context has no valid root certificate")
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, err
	}
	b, err := backup.Open(file, info.Size(), roots[0])
	return b, info.Size(), err
}
