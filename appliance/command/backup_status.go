package command

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/backupjob"
)

func backupStatusCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "status", Short: "Show the last backup, verification and restore",
		Long:    "Show the jobs of backup.data with their failures. This also works if the target is unreachable.",
		Example: "  roost backup status\n  roost backup status -o json", Args: cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	return onBackups(c, func(site *client.Client, _ []string) error {
		restores, err := site.DataRestores(c.Context())
		if err != nil {
			return err
		}
		status, err := site.DataBackupStatus(c.Context())
		if api.Conflict.In(err) && len(restores.Items) > 0 { // they were from another site
			status = &api.DataBackupStatus{Target: "none"}
		} else if err != nil {
			return err
		}
		out := c.OutOrStdout()
		if *format != "table" {
			return cli.Table{Value: struct {
				*api.DataBackupStatus
				Restores []api.BackupJob `json:"restores"`
			}{status, restores.Items}}.Print(out, *format)
		}
		fmt.Fprintln(out, "Target:", cli.Printable(status.Target))
		if lock := status.Lock; lock != nil {
			fmt.Fprintln(out, "Object Lock:", cli.Printable(describeLock(lock)))
		}
		if len(status.Unsaved) > 0 {
			fmt.Fprintln(out, "Not saved:", cli.Printable(strings.Join(status.Unsaved, ", ")))
		}
		backupjob.Print(out, "Last run", status.Run)
		backupjob.Print(out, "Last frequent run", status.Frequent)
		backupjob.Print(out, "Last verification", status.Verify)
		var restored *api.Restoration
		if s, err := site.Status(c.Context()); err == nil { // it only adds a remark
			restored = s.Restored
		}
		for _, job := range shownRestores(restores.Items) {
			backupjob.Print(out, restoreTitle(&job, restored), &job)
		}
		return nil
	})
}

func describeLock(lock *api.DataBackupLock) string {
	text := fmt.Sprintf("%d days; the earlier backups are not locked yet", lock.Days)
	if !lock.Until.IsZero() {
		until := lock.Until.Local().Format("2006-01-02")
		text = fmt.Sprintf("%d days; all backups are locked until %s", lock.Days, until)
	}
	return strings.TrimSuffix(text+"; "+lock.Failure, "; ")
}

// shownRestores returns the restores in progress, the last one, and a recovery that has left something missing.
func shownRestores(restores []api.BackupJob) (shown []api.BackupJob) {
	recovery := lastRecovery(restores)
	for i, job := range restores {
		if job.State == api.Running || i == len(restores)-1 || &restores[i] == recovery && job.MissingCount > 0 {
			shown = append(shown, job)
		}
	}
	return shown
}

// restoreTitle names a restore of data, and marks one that precedes the last restore of the site, which may be nil.
func restoreTitle(job *api.BackupJob, site *api.Restoration) string {
	title := "Restore of " + cmp.Or(job.Restore.Backup, "all lost items")
	if site != nil && job.Started.Before(site.Time) {
		return title + ", before the site was restored from a backup"
	}
	return title
}
