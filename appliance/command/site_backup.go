package command

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/recovery"
	"roost/images/bytesize"
)

func siteBackupCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "backup FILE",
		Short: "Save a backup of the site to a file",
		Long: "Save a backup of the site to a file. It contains hosts, configurations, operators, component secrets, " +
			"Kubernetes objects and OpenStack's databases, but no releases, images, volumes or VM disks. The file " +
			"is encrypted, and the site's root.key decrypts it: keep both, in different places. FILE may be " +
			"an earlier backup of this site, which is replaced when the new one is complete.\n\n" +
			"If OpenStack's databases cannot be dumped within 30 seconds, the backup contains the last dump, and " +
			"the exit status is 1.\n\n" +
			"The controller also creates a backup every hour and before every update, and keeps backups for the " +
			"last 24 hours and 7 days. It uploads them off-site if the site configuration (roost site config) " +
			"specifies an SMB share or an S3 bucket:\n\n" +
			"  backup:\n" +
			"    smb: {server: nas.example, share: backups,\n" +
			"      username: USER, password: SECRET}\n\n" +
			"  backup:\n" +
			"    s3: {endpoint: \"https://s3.example\", bucket: sites,\n" +
			"      accessKey: KEY, password: SECRET}",
		Args:    cli.OutputArg(cli.Exact(1)),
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
				m.Site, m.Time.Local().Format(time.DateTime), args[0], bytesize.Decimal(size))
			if statErr == nil {
				fmt.Fprintln(c.ErrOrStderr(), "The existing file was replaced.")
			}
			status, err := site.Status(c.Context())
			if err != nil {
				return fmt.Errorf("cannot check whether the saved backup is complete: %w", err)
			}
			return checkDump(m, status)
		},
	}
}

// checkDump returns an error if the site has OpenStack, and a new backup has no new dump of its databases.
func checkDump(m *backup.Manifest, status *api.SiteStatus) error {
	reason := status.Backup.OpenStackError
	if m.OpenStack == nil && status.Backup.OpenStack != nil {
		reason = cmp.Or(reason, "the controller's disk is short of space")
	}
	if reason != "" {
		return fmt.Errorf("the backup is saved, but it %s: %s", describeDump(m.OpenStack), reason)
	}
	return nil
}

// fetchBackup downloads a backup, and verifies it before it gets the name path.
func fetchBackup(
	ctx context.Context, own *client.Context, site *client.Client, path string,
) (m *backup.Manifest, size int64, err error) {
	var b *backup.Backup
	err = backupOutput(own).Write(path, 0o600, func(file *os.File) (err error) {
		if err := site.Backup(ctx, file); err != nil {
			return err
		}
		b, size, err = recovery.CheckBackup(file, own.Root)
		return err
	})
	if err != nil {
		return nil, 0, fmt.Errorf("cannot save backup: %w", err)
	}
	return &b.Manifest, size, nil
}
