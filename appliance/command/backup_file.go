package command

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/backupfile"
	"roost/appliance/command/recovery"
	"roost/appliance/spec"
	"roost/images/bytesize"
)

const backupFilesHelp = "BACKUP is the ID of a backup, or an item for its newest one. PATH is a path in the item; for " +
	"a VM, it is the path in its guest.\n\n" +
	"A disk is read by libguestfs on this computer, which needs Linux and the program guestfish. Only the parts that " +
	"it needs are transferred. If it cannot find the guest's root, choose a file system with --filesystem."

// readsBackupFiles completes a verb whose first argument is a backup.
func readsBackupFiles(c *cobra.Command, run func(files backupfile.Source, args []string) error) *cobra.Command {
	recovery.DefineAsOf(c)
	device := c.Flags().String("filesystem", "", "`device` of the file system to read on a disk, such as /dev/sda2")
	return cli.CleansUp(onBackups(c, func(site *client.Client, args []string) error {
		asOf := recovery.AsOf(c)
		all, err := site.SelectDataBackups(c.Context(), api.DataBackupFilter{Item: args[0], Newest: true, AsOf: asOf})
		if err == nil && len(all.Items) == 0 { // an ID may be that of an older one
			all, err = site.SelectDataBackups(c.Context(), api.DataBackupFilter{Item: args[0], AsOf: asOf})
		}
		if err != nil {
			return err
		}
		b, err := newestOfClaim(all).Find(args[0])
		if err != nil {
			return err
		}
		fmt.Fprintln(c.ErrOrStderr(), cli.Printable(fmt.Sprintf("Reading the backup %s of %s/%s, from %s.", short(b.ID),
			b.Kind, b.Name, b.Time.Local().Format("2006-01-02 15:04"))))
		switch {
		case b.Tree && *device != "":
			return errors.New("cannot use --filesystem: this backup has files, and no disk")
		case b.Tree:
			return run(backupfile.Tree{Site: site, Backup: b.ID, AsOf: asOf}, args[1:])
		case b.ChunkSize == 0:
			return fmt.Errorf("cannot read files of %s/%s: it has none, or the site runs Roost 0.4; use roost backup "+
				"export", b.Kind, b.Name)
		}
		guest := backupfile.NewGuest(b, *device, func(ctx context.Context, disk string, index int64) ([]byte, error) {
			return site.BackupChunk(ctx, b, asOf, disk, index)
		})
		err = run(guest, args[1:])
		for _, volume := range guest.Unreadable {
			fmt.Fprintln(c.ErrOrStderr(), "Warning: files may be missing, because of", cli.Printable(volume))
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(c.ErrOrStderr(), "Read %s of %s.\n", bytesize.Decimal(guest.Received()), bytesize.Decimal(b.Size))
		return nil
	}))
}

// newestOfClaim reduces the backups of one claim to the newest, although the claim may have had several volumes, as
// after roost app restore. Reading it changes nothing, unlike a restore.
func newestOfClaim(all *api.DataBackups) *api.DataBackups {
	isOther := func(b api.DataBackup) bool { return b.Kind != spec.DataClaim || b.Name != all.Items[0].Name }
	if len(all.Items) == 0 || slices.ContainsFunc(all.Items, isOther) {
		return all
	}
	newest := slices.MaxFunc(all.Items, func(a, b api.DataBackup) int { return a.Time.Compare(b.Time) })
	return &api.DataBackups{Items: []api.DataBackup{newest}}
}

func backupFilesCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "files BACKUP [PATH]", Short: "List a directory in a backup",
		Long:    "List a directory in a backup, without restoring it. " + backupFilesHelp,
		Example: "  roost backup files vm/web /etc/nginx\n  roost backup files bucket/invoices 2026/ --as-of 3d",
		Args:    cli.Between(1, 2),
	}
	format := cli.OutputFlag(c)
	return readsBackupFiles(c, func(files backupfile.Source, args []string) error {
		list, err := files.List(c.Context(), append(args, "/")[0])
		if err != nil {
			return err
		}
		return backupFileTable(list).Print(c.OutOrStdout(), *format)
	})
}

func backupFileTable(list []api.BackupFile) cli.Table {
	t := cli.Table{
		Head:  []string{"NAME", "TYPE", "SIZE", "MODIFIED"},
		Value: api.BackupFiles{Items: append([]api.BackupFile{}, list...)},
	}
	for _, f := range list {
		size := "-"
		modified := "-"
		if f.Type == api.FileRegular {
			size = bytesize.Decimal(f.Size)
		}
		if !f.Modified.IsZero() {
			modified = f.Modified.Local().Format("2006-01-02 15:04")
		}
		t.Rows = append(t.Rows, []string{f.Name, f.Type, size, modified})
	}
	return t
}

func backupGetCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "get BACKUP PATH [DESTINATION]", Short: "Fetch a file or a directory from a backup",
		Long: "Write a file or a directory from a backup to this computer, without restoring its item. DESTINATION " +
			"is its new name, or an existing directory for it; the default is the current directory. Nothing is " +
			"overwritten. Files keep their times and permissions, and for root their owners, but no extended " +
			"attributes.\n\n" + backupFilesHelp,
		Example: "  roost backup get vm/web /etc/nginx/nginx.conf\n" +
			"  roost backup get claim/shop/uploads /2026 old-uploads --as-of 2d",
		Args: cli.Between(2, 3),
	}
	return readsBackupFiles(c, func(files backupfile.Source, args []string) error {
		to, err := backupfile.NewDestination(append(args, ".")[1], path.Base(args[0]))
		if err != nil {
			return err
		}
		defer to.Close()
		if err := files.Fetch(c.Context(), args[0], to); err != nil {
			return err
		}
		if err := to.Commit(); err != nil {
			return err
		}
		if to.Skipped > 0 {
			fmt.Fprintf(c.ErrOrStderr(), "Warning: %d devices, pipes or links were omitted.\n", to.Skipped)
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), "Wrote", cli.Printable(to.Path))
		return err
	})
}
