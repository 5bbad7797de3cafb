package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images/sleep"
)

func siteRestoreCommand() *cobra.Command {
	var rootKey string
	var dry bool
	c := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore the site from a backup; later changes are lost",
		Long: "Restore the site's configurations, receivers and Kubernetes objects from a backup. Later changes to " +
			"them are lost; the controller first backs up the current state. Hosts keep running their releases. " +
			"The site accepts no changes for a few seconds. OpenStack's databases are not changed; roost " +
			"openstack restore restores them.\n\n" +
			"A restore never brings back revoked access: removed operators, hosts and SSH keys stay removed. " +
			"Operators that were added after the backup are removed, except you. Hosts that were added after the " +
			"backup must be approved again, except controllers. The audit log, events and releases are kept. " +
			"--dry-run lists every operator, host and setting that would change.\n\n" +
			"A controller can decrypt the backups that it created. For other backups, pass --root-key; the key " +
			"stays on this computer. If all controllers are lost, use roost pxe serve --restore.",
		Args:    cli.Exact(1),
		Example: "  roost site restore mysite.backup --dry-run\n  roost site restore mysite.backup",
	}
	c.Flags().StringVar(&rootKey, "root-key", "",
		"file with the site's root key, which decrypts any backup of the site")
	c.Flags().BoolVarP(&dry, "dry-run", "n", false, "only verify the file and list the changes")
	c.RunE = func(c *cobra.Command, args []string) error {
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		defer site.Close()
		file, err := os.Open(args[0])
		if err != nil {
			return fmt.Errorf("cannot restore site: %w", err)
		}
		defer file.Close()
		b, _, err := checkBackup(file, own.Root)
		if err != nil {
			return err
		}
		at := b.Time.Local().Format(time.DateTime)
		fmt.Fprintf(c.ErrOrStderr(), "%s is a backup of site %s as of %s.\n", args[0], b.Site, at)
		if b.OpenStack != nil {
			fmt.Fprintf(c.ErrOrStderr(),
				"OpenStack's databases stay unchanged; to restore them, run roost openstack restore %s.\n",
				args[0])
		}
		key := ""
		if rootKey != "" {
			if key, err = unlockBackup(b, rootKey); err != nil {
				return err
			}
		}
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
		if dry {
			plan, err := site.PlanRestore(c.Context(), file, key)
			return printRestorePlan(c, plan, err)
		}
		restored, err := site.Restore(c.Context(), file, key)
		if err != nil {
			return err
		}
		if err := awaitRestored(c.Context(), site, restored); err != nil {
			return err
		}
		printRestoreChanges(c.OutOrStdout(), restored.Changes)
		fmt.Fprintf(c.OutOrStdout(), "Restored site %s as of %s.\n", b.Site, at)
		return nil
	}
	return c
}

// printRestorePlan lists the changes of a restore, and fails if the site rejects the backup. The file was already
// verified locally, so an unreachable site is only a warning.
func printRestorePlan(c *cobra.Command, plan *api.Restoration, err error) error {
	if api.Invalid.In(err) || api.Conflict.In(err) {
		return err
	}
	if err != nil {
		fmt.Fprintf(c.ErrOrStderr(), "warning: cannot list what would change: %v\n", err)
		return nil
	}
	printRestoreChanges(c.OutOrStdout(), plan.Changes)
	if len(plan.Changes) == 0 {
		fmt.Fprintln(c.OutOrStdout(), "No operator, host or setting would change.")
	}
	fmt.Fprintln(c.OutOrStdout(),
		"Kubernetes objects, if any, would be restored from the backup. Nothing was changed.")
	return nil
}

func printRestoreChanges(w io.Writer, changes []api.RestoreChange) {
	var warnings []string
	for _, change := range changes {
		warnings = append(warnings, change.Warnings...)
		detail := ""
		if change.Detail != "" {
			detail = " (" + change.Detail + ")"
		}
		fmt.Fprintf(w, "%s %s: %s%s\n", change.Kind, change.Name, change.Action, detail)
		for _, field := range change.Fields {
			fmt.Fprintf(w, "  %s\n", describe(field))
		}
	}
	for _, text := range warnings {
		fmt.Fprintln(w, "Warning:", cli.Printable(text))
	}
}

func unlockBackup(b *backup.Backup, path string) (string, error) {
	key, _, err := readRootKey(path)
	if err != nil {
		return "", err
	}
	return b.Unlock(key)
}

// restoreTimeout is how long a controller may take to restart with a restored store.
const restoreTimeout = 2 * time.Minute

// awaitRestored waits until the controller serves the restored store.
func awaitRestored(ctx context.Context, site *client.Client, want *api.Restoration) error {
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	for {
		status, err := site.Status(ctx)
		if err == nil && status.Restored != nil && status.Restored.Time.Equal(want.Time) {
			return nil
		}
		if !sleep.For(ctx, 200*time.Millisecond) {
			return fmt.Errorf("the controller accepted the backup, but has not restarted with it: %w; "+
				"read the cause on its console, or with ssh admin@ADDRESS cat /run/roost/control/status.json",
				errors.Join(err, ctx.Err()))
		}
	}
}
