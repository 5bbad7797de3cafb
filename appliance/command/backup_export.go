package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/recovery"
)

func backupExportCommand(reader recovery.BackupReader) *cobra.Command {
	c := &cobra.Command{
		Use: "export TARGET [BACKUP DIR]", Short: "Write the disks of a backup to files, without the site",
		Long: "Read a backup directly from its target, and write its disks as sparse raw files to a new directory, " +
			"with its other files. Without BACKUP, list the backups.\n\n" +
			"TARGET is the site's recovery kit, the directory of the repository, or a site configuration file with " +
			"backup.data and its password. Without the kit, the repository must have the site's signature.\n\n" +
			"To read the repository with kopia, connect with --readonly. A disk is a directory of chunks, each " +
			"named for its offset in units of the chunkSize in the snapshot's description; missing chunks are " +
			"zeros. Files and objects are in the directory tree. kopia omits their extended attributes, hard links " +
			"and special files.",
		Example: "  roost backup export harbour.kit --root-key root.key\n" +
			"  roost backup export /mnt/nas/data vm/web web --root-key root.key",
		Args: cli.Between(1, 3),
	}
	keyFile := c.Flags().String("root-key", "", "file with the site's root key")
	show := c.Flags().Bool("show-password", false, "print the repository's password, for the program kopia")
	recovery.DefineAcceptUnsigned(c)
	recovery.DefineAsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 2 || *keyFile == "" {
			return cli.Usage(c, errors.New("cannot export: want --root-key, and a directory after a backup"))
		}
		from, err := recovery.UnlockRepository(c, reader, args[0], *keyFile)
		if err != nil {
			return err
		}
		switch {
		case *show:
			_, err := fmt.Fprintln(c.OutOrStdout(), cli.Printable(from.Password))
			return err
		case len(args) == 3:
			return reader.Export(c.Context(), from, args[1], args[2], c.ErrOrStderr())
		}
		all, err := reader.List(c.Context(), from)
		if err != nil {
			return err
		}
		if all.Incomplete != "" {
			fmt.Fprintln(c.ErrOrStderr(), "Warning:", cli.Printable(all.Incomplete))
		}
		return dataBackupTable(all).Print(c.OutOrStdout(), "table")
	}
	return cli.CleansUp(c)
}
