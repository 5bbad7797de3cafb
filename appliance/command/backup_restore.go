package command

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/backupjob"
	"roost/appliance/command/recovery"
)

func backupRestoreCommand(reader recovery.BackupReader) *cobra.Command {
	c := &cobra.Command{
		Use: "restore [BACKUP [NAME]]", Short: "Restore an item, or all data that the site has lost",
		Long: "Create a new item with a name from a backup. BACKUP is the ID of a backup, or an item for its newest " +
			"one. The job continues if the command is interrupted.\n\n" +
			"NAME is a plain name, except NAMESPACE/NAME for a claim in another namespace, POOL/IMAGE or " +
			"GROUP-INDEX for the kinds rbd and service, and HOST/PATH of an empty declared directory for the " +
			"kind state. A new VM has no user data. One from another project needs --no-network, unless its " +
			"networks are shared.\n\n" +
			"With --replace, replace the data of the original, or of the item NAME. It must not be in use. With " +
			"--all, restore each item whose data is missing, change no other, and wait until the workloads run " +
			"again. If anything did not come back, the command lists it, and its exit status is not 0.\n\n" +
			"A replaced bucket loses the objects that the backup does not have, and is locked until its restore " +
			"is complete. Replaced files move to /replaced-TIME in CephFS, and to PATH.replaced-TIME on a host. " +
			"A restore of users or of the registry deletes nothing.\n\n" +
			"With --from, read the backups of another site. FILE is its recovery kit, or its site configuration " +
			"with backup.data and the password of the target. The root key stays on this computer.",
		Example: "  roost backup restore vm/web web-restored\n  roost backup restore 3f9c1a7e52b0 old-data --disk sdb\n" +
			"  roost backup restore claim/shop/data-db-0 --replace\n  roost backup restore --all\n" +
			"  roost backup restore vm/web web --from harbour.kit --root-key harbour.key",
		Args: cli.Between(0, 2),
	}
	var in api.DataRestoreRequest
	c.Flags().BoolVar(&in.All, "all", false, "restore all items whose data is missing")
	c.Flags().BoolVar(&in.Replace, "replace", false, "replace the data of an existing item")
	c.Flags().StringVar(&in.Disk, "disk", "", "restore only this disk of a VM, as a volume")
	c.Flags().BoolVar(&in.NoNetwork, "no-network", false, "create the VM without network interfaces")
	addHardwareFlags(c, &in.Hardware)
	from := c.Flags().String("from", "", "`FILE` with the recovery kit or the target of another site")
	keyFile := c.Flags().String("root-key", "", "file with the root key of that site")
	dryRun := c.Flags().Bool("dry-run", false, "only check the request")
	recovery.DefineAcceptUnsigned(c)
	recovery.DefineAsOf(c)
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	return onBackups(c, func(site *client.Client, args []string) (err error) {
		in.Backup = append(args, "")[0]
		in.Name = append(args, "", "")[1]
		in.AsOf = recovery.AsOf(c)
		switch {
		case in.All == (in.Backup != ""):
			return cli.Usage(c, errors.New("cannot restore: want BACKUP NAME, BACKUP --replace, or --all"))
		case !in.All && in.Name == "" && !in.Replace:
			return cli.Usage(c, errNoRestoreName(in.Backup))
		case (*from == "") != (*keyFile == ""):
			return cli.Usage(c, errors.New("cannot restore: --from and --root-key need each other"))
		case *from != "":
			in.From, err = recovery.UnlockRepository(c, reader, *from, *keyFile)
		}
		if err == nil && *dryRun {
			if err = printRestoreCheck(c, site, in); err == nil {
				fmt.Fprintln(c.OutOrStdout(), "The site would start this restore. Nothing was changed.")
			}
			return err
		}
		if err == nil && in.Replace {
			err = confirmReplacement(c, site, reader, &in, *yes)
		}
		if err != nil {
			return err
		}
		job, err := startRestore(c, site, in)
		if err != nil {
			return err
		}
		return backupjob.Await(c, site, job)
	})
}

// errNoRestoreName returns the error for a backup that has neither a name nor --replace.
func errNoRestoreName(backup string) error {
	name := "NAME"
	if vm, ok := strings.CutPrefix(backup, "vm/"); ok && vm != "" {
		name = path.Base(vm)
	}
	return fmt.Errorf("cannot restore %s without a name; create a new item with roost backup restore %[1]s %s, or "+
		"replace the data of the original with roost backup restore %[1]s --replace", backup, name)
}

// startRestore requests a restore. For all of the site's own items, it returns such a restore that is in progress
// instead, because only that has the list of what does not come back.
func startRestore(c *cobra.Command, site *client.Client, in api.DataRestoreRequest) (*api.BackupJob, error) {
	if in != (api.DataRestoreRequest{All: true}) {
		return site.RestoreData(c.Context(), in)
	}
	earlier, err := site.DataRestores(c.Context())
	if err != nil {
		return nil, err
	}
	if job := runningRestoreOfAll(earlier.Items); job != nil {
		fmt.Fprintln(c.ErrOrStderr(), "This restore is in progress already; waiting for its result.")
		return job, nil
	}
	if job := lastRecovery(earlier.Items); job != nil && job.MissingCount > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "The restore of %s has brought the site back, except for what roost backup "+
			"status lists.\n", job.Started.Local().Format("2006-01-02 15:04"))
	}
	return site.RestoreData(c.Context(), in)
}

// runningRestoreOfAll returns the first restore of all of the site's own items that has not ended, or nil.
func runningRestoreOfAll(restores []api.BackupJob) *api.BackupJob {
	for i, job := range restores {
		if job.State == api.Running && job.Restore.All && job.Restore.From == nil && job.Restore.AsOf.IsZero() {
			return &restores[i]
		}
	}
	return nil
}

// lastRecovery returns the last restore that has ended the site's wait for its lost data, or nil.
func lastRecovery(restores []api.BackupJob) (last *api.BackupJob) {
	for i, job := range restores {
		if job.Released {
			last = &restores[i]
		}
	}
	return last
}

// confirmReplacement asks with the time of the backup, and makes the request name exactly that one.
func confirmReplacement(
	c *cobra.Command, site *client.Client, reader recovery.BackupReader, in *api.DataRestoreRequest, yes bool,
) (err error) {
	var all *api.DataBackups
	if in.From != nil {
		all, err = reader.List(c.Context(), in.From)
	} else {
		all, err = site.SelectDataBackups(c.Context(), api.DataBackupFilter{Item: in.Backup, AsOf: in.AsOf})
	}
	if err != nil {
		return err
	}
	b, err := all.Find(in.Backup)
	if err != nil {
		return err
	}
	in.Backup = b.ID
	if err := printRestoreCheck(c, site, *in); err != nil && !api.Invalid.In(err) { // the request itself reports that
		return err
	}
	return cli.Confirm(c, yes, cli.Printable(fmt.Sprintf("Replace the data of %s/%s with the backup of %s?", b.Kind,
		cmp.Or(in.Name, b.Name, b.Item), b.Time.Local().Format("2006-01-02 15:04"))))
}

// printRestoreCheck has the site check a request, and prints what it would erase besides the original.
func printRestoreCheck(c *cobra.Command, site *client.Client, in api.DataRestoreRequest) error {
	in.DryRun = true
	job, err := site.RestoreData(c.Context(), in)
	if err != nil {
		return err
	}
	for _, text := range job.Notes {
		fmt.Fprintln(c.ErrOrStderr(), "Warning:", cli.Printable(text))
	}
	return nil
}
