package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

// cloudRestoreTimeout is how long the command waits for the result of a restore.
const cloudRestoreTimeout = 30 * time.Minute

func openstackRestoreCommand() *cobra.Command {
	var flags restoreFlags
	c := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore OpenStack's databases from a backup of the site",
		Long: "Replace OpenStack's databases with those in a backup of the site. OpenStack forgets the resources " +
			"that were created since, and lists deleted ones again without their data. The command lists both, " +
			"asks for confirmation, and backs up the current state first.\n\n" +
			"OpenStack's APIs stop for a minute or two. VMs that the restored databases do not know, or know on " +
			"another host, are shut down. No disk is deleted. The backup must be of the series of OpenStack that " +
			"the site runs.\n\n" +
			"A controller can decrypt the backups that it created. For other backups, pass --root-key; the key " +
			"stays on this computer.",
		Args:    cli.Exact(1),
		Example: "  roost openstack restore mysite.backup --dry-run\n  roost openstack restore mysite.backup",
		RunE:    flags.withBackup(restoreCloud),
	}
	flags.define(c)
	return c
}

func restoreCloud(c *cobra.Command, b *backupUpload, flags *restoreFlags) error {
	if b.OpenStack == nil {
		return backup.ErrNoDump
	}
	at := b.OpenStack.Time.Local().Format(time.DateTime)
	fmt.Fprintf(c.ErrOrStderr(), "%s has the databases of OpenStack %s as of %s.\n", b.path, b.OpenStack.Series, at)
	plan, err := b.site.RestoreOpenStack(c.Context(), b.content(), b.key, true)
	if err != nil {
		return err
	}
	if err := printCloudPlan(c, plan); err != nil || flags.dry {
		return err
	}
	if err := cli.Confirm(c, flags.yes, "Stop OpenStack's APIs and replace its databases?"); err != nil {
		return err
	}
	ordered, err := b.site.RestoreOpenStack(c.Context(), b.content(), b.key, false)
	if err != nil {
		return err
	}
	fmt.Fprintln(c.ErrOrStderr(), "Restoring; this continues if the command is interrupted.")
	if err := awaitCloudRestore(c, b.site, ordered.ID); err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "Restored OpenStack as of %s. Its services are starting; see roost host list.\n",
		at)
	return nil
}

func printCloudPlan(c *cobra.Command, plan *api.CloudRestoration) error {
	if plan.ListError != "" {
		fmt.Fprintf(c.ErrOrStderr(), "warning: cannot list what OpenStack would forget: %s\n", plan.ListError)
		return nil
	}
	if len(plan.Changes) == 0 {
		fmt.Fprintln(c.OutOrStdout(), "No resource was created or deleted since. Other changes would be lost.")
		return nil
	}
	t := cli.Table{Head: []string{"KIND", "NAME", "ID", "EFFECT"}}
	for _, change := range plan.Changes {
		effect := "forgotten"
		if change.Change == "deleted" {
			effect = "listed again, without its data"
		}
		t.Rows = append(t.Rows, []string{change.Kind, cmp.Or(change.Name, "-"), change.ID, effect})
	}
	return t.Print(c.OutOrStdout(), "table")
}

// awaitCloudRestore waits until a restore has ended.
func awaitCloudRestore(c *cobra.Command, site *client.Client, id string) error {
	options := follow.Options{
		Subject: "the restore",
		Hint:    "roost site status" + cli.SiteFlag(c) + " shows it",
		Timeout: cloudRestoreTimeout,
	}
	return follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		status, err := site.Status(ctx)
		if err != nil || status.Stale || status.Placement == nil {
			return follow.Progress{}, err
		}
		return cloudRestoreProgress(status.Placement, id), nil
	})
}

func cloudRestoreProgress(p *api.Placement, id string) follow.Progress {
	switch restore := p.Databases.Restore; {
	case p.Databases.Restored == id:
		return follow.Progress{Done: true}
	case restore.ID != id:
		const text = "cannot confirm the restore: another one has replaced it; see roost site status"
		return follow.Failed(errors.New(text))
	case restore.Error != "":
		return follow.Failed(fmt.Errorf("cannot restore OpenStack; its databases are unchanged: %s", restore.Error))
	}
	return follow.Progress{}
}

// printCloudStatus reports a restore of OpenStack that is pending or has failed, and a failure of its last dump.
func printCloudStatus(w io.Writer, status *api.SiteStatus) {
	if p := status.Placement; p != nil && p.Databases.Restore.Pending() {
		fmt.Fprintln(w, "\nOpenStack's databases are being restored.")
		return
	} else if p != nil && p.Databases.Restore.Error != "" {
		fmt.Fprintf(w, "\nThe last restore of OpenStack has failed, and left its databases unchanged: %s.\n",
			p.Databases.Restore.Error)
	}
	if b := status.Backup; b.OpenStackError != "" {
		fmt.Fprintf(w, "\nThe last backup %s: %s.\n", describeDump(b.OpenStack), b.OpenStackError)
	}
}

// describeDump completes a sentence about a backup that has no new dump.
func describeDump(dump *api.CloudDump) string {
	if dump == nil || dump.Time.IsZero() {
		return "does not contain OpenStack's databases"
	}
	return "contains OpenStack's databases only as of " + dump.Time.Local().Format(time.DateTime)
}
