package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/certificate"
	"roost/appliance/client"
	"roost/images/durable"
)

func backUpSite() *cobra.Command {
	return &cobra.Command{
		Use:   "backup FILE",
		Short: "Save a backup of the site to a file",
		Long: "Save a backup of the site to a file: its hosts, configurations, operators, the secrets of its\n" +
			"components and the objects of Kubernetes, but no releases, volumes or databases. The file is\n" +
			"encrypted, and the site's root.key decrypts it: keep both, in different places. An existing file is\n" +
			"replaced when the new one is complete.\n\n" +
			"The controller also makes a backup every hour and before every update, and keeps those of the last\n" +
			"24 hours and 7 days. It sends them out of the site if roost site config names a share or a bucket:\n\n" +
			"  backup:\n" +
			"    smb: {server: nas.example, share: backups,\n" +
			"      username: USER, password: SECRET}\n\n" +
			"  backup:\n" +
			"    s3: {endpoint: \"https://s3.example\", bucket: sites,\n" +
			"      accessKey: KEY, password: SECRET}",
		Args:    Exact(1),
		Example: "  roost site backup /mnt/safe/mysite.backup",
		RunE: func(c *cobra.Command, args []string) error {
			own, site, err := open(c)
			if err != nil {
				return err
			}
			defer site.Close()
			m, size, err := fetchBackup(c.Context(), own, site, args[0])
			if err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "Saved site %s as of %s to %s (%.1f MB).\n",
				m.Site, m.Time.Local().Format(time.DateTime), args[0], float64(size)/1e6)
			return nil
		},
	}
}

// fetchBackup saves a backup under a temporary name until it is checked.
func fetchBackup(
	ctx context.Context, own *client.Context, site *client.Client, path string,
) (m *backup.Manifest, size int64, err error) {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.partial")
	if err != nil {
		return nil, 0, fmt.Errorf("cannot save backup: %w", err)
	}
	defer os.Remove(file.Name()) // it has its true name when all went well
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
		return nil, 0, errors.New("cannot check backup: the site's root certificate is not known here")
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, err
	}
	b, err := backup.Open(file, info.Size(), roots[0])
	return b, info.Size(), err
}

func restoreSite() *cobra.Command {
	var rootKey string
	var dry bool
	c := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore the site from a backup; later changes are lost",
		Long: "Restore the site's configurations, receivers and objects of Kubernetes from a backup. Later changes to them\n" +
			"are lost; the controller first makes a backup of the present state. Hosts keep running their releases.\n" +
			"The site accepts no changes for some seconds.\n\n" +
			"Nobody regains access: removed operators, hosts and SSH keys stay removed. Operators that were added since\n" +
			"are removed, except you; hosts that were added since ask to be approved again, except controllers. The\n" +
			"audit log, events and releases remain. --dry-run lists every operator, host and setting that would change.\n\n" +
			"A controller decrypts the backups that it made itself. For others, name the site's root key, which stays\n" +
			"on this computer. If all controllers are lost, use roost pxe serve --restore.",
		Args:    Exact(1),
		Example: "  roost site restore mysite.backup --dry-run\n  roost site restore mysite.backup",
	}
	c.Flags().StringVar(&rootKey, "root-key", "", "the site's root key, which decrypts every backup of the site")
	c.Flags().BoolVarP(&dry, "dry-run", "n", false, "only check the file, and list what would change")
	c.RunE = func(c *cobra.Command, args []string) error {
		own, site, err := open(c)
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

// printRestorePlan lists what a restore would change, and fails if the site refuses the backup. The file has passed its
// check, which needs no site; so a site that cannot be asked is only a warning.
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
	fmt.Fprintln(c.OutOrStdout(), "Objects of Kubernetes, if any, would return to the backup. Nothing was changed.")
	return nil
}

func printRestoreChanges(w io.Writer, changes []api.RestoreChange) {
	for _, change := range changes {
		detail := ""
		if change.Detail != "" {
			detail = " (" + change.Detail + ")"
		}
		fmt.Fprintf(w, "%s %s: %s%s\n", change.Kind, change.Name, change.Action, detail)
		for _, field := range change.Fields {
			fmt.Fprintf(w, "  %s\n", describe(field))
		}
	}
}

func unlockBackup(b *backup.Backup, path string) (string, error) {
	key, _, err := readRootKey(path)
	if err != nil {
		return "", err
	}
	return b.Unlock(key)
}

// restoredLimit is how long a controller may take to restart with a restored store.
const restoredLimit = 2 * time.Minute

// awaitRestored waits until the controller answers with the restored store.
func awaitRestored(ctx context.Context, site *client.Client, want *api.Restoration) error {
	ctx, cancel := context.WithTimeout(ctx, restoredLimit)
	defer cancel()
	for {
		status, err := site.Status(ctx)
		if err == nil && status.Restored != nil && status.Restored.Time.Equal(want.Time) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the controller accepted the backup, but has not restarted with it: %w; "+
				"see journalctl -u roost-control.service there", errors.Join(err, ctx.Err()))
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func siteStatus() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the site's controllers and backups, and what the next failure would stop",
		Long: "Show the age of the newest backup on the controller, and of the newest outside of it, which alone survives\n" +
			"the loss of the controller; then whether anybody is told of alarms; then the site's controllers, and what\n" +
			"stops when the next one fails.",
		Args: Exact(0),
	}
	format := OutputFlag(c)
	all := allSitesFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			ask := func(ctx context.Context, site *client.Client) ([]*api.SiteStatus, error) {
				status, err := site.Status(ctx)
				return []*api.SiteStatus{status}, err
			}
			return atEverySite(c, *format, statusTable, ask)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		status, err := site.Status(c.Context())
		if err != nil {
			return err
		}
		t := statusTable([]*api.SiteStatus{status})
		t.Value = status
		if err := t.Print(c.OutOrStdout(), *format); err != nil || *format != "table" {
			return err
		}
		printReceivers(c.OutOrStdout(), status)
		return printControllers(c.OutOrStdout(), status)
	}
	return c
}

func statusTable(sites []*api.SiteStatus) Table {
	t := Table{Head: []string{"NAME", "BACKUPS", "NEWEST", "NEWEST OUTSIDE", "RESTORED TO"}, Value: sites}
	for _, s := range sites {
		outside, restored := "none; run roost site backup", "-"
		if s.Backup.Outside != nil {
			outside = ago(s.Backup.Outside.Time)
		}
		if s.Restored != nil {
			restored = s.Restored.From.Local().Format(time.DateTime)
		}
		newest := ago(s.Backup.Newest)
		if s.Backup.Trouble != "" {
			newest += " (" + s.Backup.Trouble + ")"
		}
		if s.Backup.TargetTrouble != "" {
			outside += " (" + s.Backup.TargetTrouble + ")"
		}
		t.Rows = append(t.Rows, []string{s.Site, fmt.Sprint(s.Backup.Kept), newest, outside, restored})
	}
	return t
}
