package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/backupjob"
	"roost/appliance/command/recovery"
	"roost/appliance/spec"
	"roost/images/bytesize"
)

// Backup returns the roost backup command.
func Backup(reader recovery.BackupReader) *cobra.Command {
	return cli.Noun("backup", "Back up and restore VMs, volumes, files and buckets",
		backupSetupCommand(), backupKitCommand(),
		backupStatusCommand(), backupListCommand(), backupRunCommand(), backupVerifyCommand(),
		backupFilesCommand(), backupGetCommand(),
		backupRestoreCommand(reader), backupCancelCommand(), backupExportCommand(reader))
}

// onBackups makes a command call run with the site.
func onBackups(c *cobra.Command, run func(site *client.Client, args []string) error) *cobra.Command {
	c.ValidArgsFunction = cobra.NoFileCompletions
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		return run(site, args)
	}
	return c
}

func backupListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list [ITEM]", Aliases: []string{"ls"}, Short: "List the backups of data",
		Long: "List the backups at the target of backup.data, or only those of the item with a name or UUID. " +
			"roost backup status shows the last jobs.",
		Example: "  roost backup list\n  roost backup list vm/web -o wide", Args: cli.AtMostOne,
	}
	format := cli.WideFlag(c)
	newest := c.Flags().Bool("newest", false, "list only the newest backup of each item")
	recovery.DefineAsOf(c)
	return onBackups(c, func(site *client.Client, args []string) error {
		filter := api.DataBackupFilter{Item: append(args, "")[0], Newest: *newest, AsOf: recovery.AsOf(c)}
		all, err := site.SelectDataBackups(c.Context(), filter)
		if err != nil {
			return err
		}
		if all.Incomplete != "" {
			fmt.Fprintln(c.ErrOrStderr(), "Warning:", cli.Printable(all.Incomplete))
		}
		if len(all.Items) == 0 && len(args) > 0 {
			fmt.Fprintf(c.ErrOrStderr(), "No backup is of %q; name one item, as roost backup list shows it.\n", args[0])
		}
		return dataBackupTable(all).Print(c.OutOrStdout(), *format)
	})
}

func dataBackupTable(all *api.DataBackups) cli.Table {
	t := cli.Table{
		Head: []string{"ID", "ITEM", "TIME", "CONSISTENCY", "SIZE", "READ", "DISKS", "UUID"},
		Wide: []string{"DISKS", "UUID"}, Value: all,
	}
	for _, b := range all.Items {
		size := "-"
		disks := []string{}
		if b.Kind != spec.DataSite {
			size = bytesize.Decimal(b.Size)
		}
		for _, d := range b.Disks {
			disks = append(disks, d.Name)
		}
		item := b.Kind + "/" + dash(b.Name)
		if b.Deleted {
			item += " (deleted)"
		}
		t.Rows = append(t.Rows, []string{
			short(b.ID), item, b.Time.Local().Format("2006-01-02 15:04"), b.Consistency,
			size, bytesize.Decimal(b.Read), dash(strings.Join(disks, ",")), b.Item,
		})
	}
	return t
}

func backupRunCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "run", Short: "Back up all data now",
		Long: "Back up everything that backup.data does not exclude, delete the expired backups, and wait for the " +
			"result. The job continues if the command is interrupted.\n\n" +
			"A run also repairs a damaged target with the data that the site still has. No backup expires while " +
			"damage remains. If files were only moved away, put them back before you use --forget-damaged, " +
			"which can delete the only backup of a deleted item.",
		Example: "  roost backup run", Args: cli.Exact(0),
	}
	forget := c.Flags().Bool("forget-damaged", false,
		"then delete the backups that cannot be restored entirely; no backup expires while one remains")
	yes := c.Flags().Bool("yes", false, "delete the damaged backups without asking")
	return onBackups(c, func(site *client.Client, _ []string) error {
		if !*forget {
			return backupjob.Run(c, site, true, site.BackUpData)
		}
		const question = "This deletes each backup that is incomplete, even the only one of an item, and those that " +
			"cannot be listed. Files that return to the target later, as in an unfinished copy, do not bring them " +
			"back. Are the missing files lost for good?"
		if err := cli.Confirm(c, *yes, question); err != nil {
			return err
		}
		return backupjob.Run(c, site, true, site.ForgetDamagedDataBackups)
	})
}

func backupVerifyCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "verify [BACKUP]", Short: "Read backups from the target and check their content",
		Long: "Read and authenticate all content of a backup, or of the newest backup of each item, and compare " +
			"it with its snapshots if Ceph still has them. The next run replaces damaged chunks that the site still has.",
		Example: "  roost backup verify\n  roost backup verify vm/web", Args: cli.AtMostOne,
	}
	return onBackups(c, func(site *client.Client, args []string) error {
		return backupjob.Run(c, site, false, func(ctx context.Context) (*api.BackupJob, error) {
			return site.VerifyDataBackups(ctx, api.BackupVerification{Backup: append(args, "")[0]})
		})
	})
}

func backupCancelCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "cancel", Short: "Cancel the backup, verification or restore in progress",
		Long: "End the job that is running. Items that are complete remain. The current one is discarded, or else " +
			"listed with the command that completes it. The last steps of an item's restore cannot be canceled.",
		Example: "  roost backup cancel", Args: cli.Exact(0),
	}
	return onBackups(c, func(site *client.Client, _ []string) error {
		job, err := site.CancelBackupJob(c.Context())
		if err == nil {
			backupjob.Print(c.ErrOrStderr(), "Result", job)
		}
		return err
	})
}
