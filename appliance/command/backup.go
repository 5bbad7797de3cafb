package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
	"roost/appliance/spec"
	"roost/images/bytesize"
)

// Backup returns the roost backup command.
func Backup(reader BackupReader) *cobra.Command {
	return cli.Noun("backup", "Back up and restore VMs, volumes, files and buckets",
		backupSetupCommand(), backupKitCommand(),
		backupStatusCommand(), backupListCommand(), backupRunCommand(), backupVerifyCommand(),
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
	return onBackups(c, func(site *client.Client, args []string) error {
		filter := api.DataBackupFilter{Item: append(args, "")[0], Newest: *newest}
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
		size, disks := "-", []string{}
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

// printBackupJob prints the state and the failures of a job, which may be nil.
func printBackupJob(w io.Writer, title string, job *api.BackupJob) {
	if job == nil {
		return
	}
	state := strings.TrimSuffix(string(job.State)+", "+job.Step, ", ")
	fmt.Fprintln(w, cli.Printable(fmt.Sprintf("%s: %s; items: %d succeeded, %d failed; started %s",
		title, state, job.Succeeded, job.Failed, job.Started.Local().Format("2006-01-02 15:04"))))
	failures := slices.DeleteFunc(slices.Clone(job.Failures), func(text string) bool {
		isOfItem := func(m api.MissingItem) bool { return strings.HasPrefix(text, m.Item+": ") }
		return slices.ContainsFunc(job.Missing, isOfItem)
	})
	for _, text := range slices.Concat(failures, job.Notes, []string{job.Error}) {
		if text != "" {
			fmt.Fprintln(w, " ", cli.Printable(text))
		}
	}
	if len(job.Missing) > 0 {
		fmt.Fprintln(w, "What did not come back:")
	}
	for _, m := range job.Missing {
		fmt.Fprintln(w, " ", cli.Printable(m.Item+": "+m.Reason))
	}
	if more := job.MissingCount - len(job.Missing); more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
}

func backupRunCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "run", Short: "Back up all data now",
		Long: "Back up everything that backup.data does not exclude, delete the expired backups, and wait for the " +
			"result. The job continues if the command is interrupted.",
		Example: "  roost backup run", Args: cli.Exact(0),
	}
	forget := c.Flags().Bool("forget-damaged", false,
		"then delete the backups that cannot be restored entirely; no backup expires while one remains")
	yes := c.Flags().Bool("yes", false, "delete the damaged backups without asking")
	return onBackups(c, func(site *client.Client, _ []string) error {
		if !*forget {
			return runBackupJob(c, site, true, site.BackUpData)
		}
		const question = "This deletes each backup that is incomplete, even the only one of an item, and those that " +
			"cannot be listed. Files that return to the target later, as in an unfinished copy, do not bring them " +
			"back. Are the missing files lost for good?"
		if err := cli.Confirm(c, *yes, question); err != nil {
			return err
		}
		return runBackupJob(c, site, true, site.ForgetDamagedDataBackups)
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
		return runBackupJob(c, site, false, func(ctx context.Context) (*api.BackupJob, error) {
			return site.VerifyDataBackups(ctx, api.BackupVerification{Backup: append(args, "")[0]})
		})
	})
}

// runBackupJob starts a job once no other is in its way, and waits for it. A run interrupts a verification.
func runBackupJob(
	c *cobra.Command, site *client.Client, isRun bool, start func(context.Context) (*api.BackupJob, error),
) error {
	isRunning := func(job api.BackupJob) bool { return job.State == api.Running }
	poll := func(ctx context.Context) (follow.Progress, error) {
		jobs, err := listBackupJobs(ctx, site, true)
		if err != nil {
			return follow.Progress{}, err
		}
		if isRun {
			jobs = jobs[:len(jobs)-1]
		}
		if slices.ContainsFunc(jobs, isRunning) {
			return follow.Step("waiting for the job in progress; roost backup status shows it"), nil
		}
		return follow.Progress{Done: true}, nil
	}
	if err := follow.Until(c.Context(), c.ErrOrStderr(), follow.Options{FailFirst: true}, poll); err != nil {
		return err
	}
	job, err := start(c.Context())
	if err != nil {
		return err
	}
	return awaitBackupJob(c, site, job)
}

// awaitBackupJob prints the steps of a job until it has ended, and returns an error if it has failed. That is a
// [cli.FindingsError] if a restore has done all that it can, so that a repetition would not help.
func awaitBackupJob(c *cobra.Command, site *client.Client, job *api.BackupJob) error {
	options := follow.Options{
		Subject: "the job",
		Hint:    fmt.Sprintf("roost backup status%s   shows it\nroost backup cancel%[1]s   ends it", siteFlag(c)),
	}
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		if job.State == api.Running {
			now, err := findBackupJob(ctx, site, job)
			if err != nil {
				return follow.Progress{}, err
			}
			if now == nil {
				const text = "cannot follow the job: another has replaced it; see roost backup status"
				return follow.Failed(errors.New(text)), nil
			}
			job = now
		}
		if job.State != api.Running {
			return follow.Progress{Done: true}, nil
		}
		return follow.Step(job.Step), nil
	})
	if err != nil {
		return err
	}
	printBackupJob(c.ErrOrStderr(), "Result", job)
	switch {
	case job.State == api.Done:
		return nil
	case job.Failed == 0 && job.Error == "" && job.MissingCount > 0:
		return &cli.FindingsError{Text: "the restore has ended, but not everything came back; see the list above"}
	}
	return errors.New("the job has failed")
}

// listBackupJobs returns the recent restores, and with all then the last run and the last verification.
func listBackupJobs(ctx context.Context, site *client.Client, all bool) ([]api.BackupJob, error) {
	restores, err := site.DataRestores(ctx)
	if err != nil || !all {
		return cmp.Or(restores, &api.DataRestores{}).Items, err
	}
	status, err := site.DataBackupStatus(ctx)
	if err != nil {
		return nil, err
	}
	return append(restores.Items, *cmp.Or(status.Run, &api.BackupJob{}), *cmp.Or(status.Verify, &api.BackupJob{})), nil
}

// findBackupJob returns the present state of a job, or nil.
func findBackupJob(ctx context.Context, site *client.Client, job *api.BackupJob) (*api.BackupJob, error) {
	all, err := listBackupJobs(ctx, site, job.Restore == nil)
	if i := slices.IndexFunc(all, func(other api.BackupJob) bool { return other.ID == job.ID }); i >= 0 {
		return &all[i], nil
	}
	return nil, err
}

func backupCancelCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "cancel", Short: "Cancel the backup, verification or restore in progress",
		Long:    "End the job that is running. Items that are complete remain, and the current one is discarded.",
		Example: "  roost backup cancel", Args: cli.Exact(0),
	}
	return onBackups(c, func(site *client.Client, _ []string) error {
		job, err := site.CancelBackupJob(c.Context())
		if err == nil {
			printBackupJob(c.ErrOrStderr(), "Result", job)
		}
		return err
	})
}
