package command

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup/kit"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/spec"
	"roost/images/userfile"
)

func backupSetupCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "setup LOCATION", Short: "Set up the backups of the site and of its data, and write the recovery kit",
		Long: "Send the site's own backups to LOCATION/site, and those of its data to LOCATION/data. The site first " +
			"tests its permissions there, and stores nothing if one is missing. The first backups start " +
			"within a minute.\n\n" +
			"LOCATION is s3://BUCKET/PREFIX, smb://SERVER/SHARE/PATH, or a directory that the controllers have " +
			"mounted. Give each site a location of its own. Without --password-file, the command asks for the " +
			"password. To change the password, repeat the command.\n\n" +
			"If the bucket has Object Lock, the command offers to lock the backups of data. Without a terminal, only " +
			"--lock-days does that.\n\n" +
			"The command writes the recovery kit, the one file that a restore needs besides root.key.",
		Example: "  roost backup setup smb://nas.example/backups/harbour --username roost\n" +
			"  roost backup setup s3://backups/harbour --endpoint https://s3.example \\\n" +
			"    --access-key roost --password-file secret",
		Args: cli.Exact(1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var flags locationFlags
	flags.define(c)
	kitFile := c.Flags().String("kit", "", "`file` for the recovery kit (default: SITE.kit)")
	yes := c.Flags().Bool("yes", false, "replace other targets without asking")
	lockDays := c.Flags().Int("lock-days", 0,
		"lock the backups of data for this many `days`, which nobody can undo; 0 locks no further ones")
	c.RunE = func(c *cobra.Command, args []string) error {
		location, err := flags.location(c, args[0])
		if err != nil {
			return cli.Usage(c, err)
		}
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		defer site.Close()
		path := cmp.Or(*kitFile, own.Site+kit.Suffix)
		if err := checkKitPath(path, own); err != nil {
			return err
		}
		if err := flags.readPassword(c, location); err != nil {
			return err
		}
		in := api.BackupSetup{Location: *location}
		if c.Flags().Changed("lock-days") {
			in.LockDays = lockDays
		}
		if err := setUpBackups(c, site, in, *yes); err != nil {
			return needsKitRelease(err)
		}
		if err := saveKit(c, own, site, path); err != nil {
			return fmt.Errorf("%w; the backups are set up, so get the kit with roost backup kit", err)
		}
		return nil
	}
	return c
}

func setUpBackups(c *cobra.Command, site *client.Client, in api.BackupSetup, yes bool) error {
	have, err := site.SiteConfig(c.Context(), 0)
	if err != nil {
		return err
	}
	section, err := have.Backup.SectionAt(&in.Location)
	if err != nil {
		return err
	}
	if places := have.Backup.Abandoned(section); len(places) > 0 {
		question := "The site sends backups to " + strings.Join(places, " and ") + ". They remain there, but the " +
			"site will no longer list or delete them. Use the new location instead?"
		if err := cli.Confirm(c, yes, cli.Printable(question)); err != nil {
			return err
		}
		in.Replace = true
	}
	targets, err := site.SetUpBackups(c.Context(), in)
	if err != nil {
		return err
	}
	if targets.Lockable && targets.LockDays == 0 && in.LockDays == nil && !yes && acceptsLock(c) {
		in.LockDays = new(offeredLockDays)
		targets, err = site.SetUpBackups(c.Context(), in)
		if err != nil {
			return fmt.Errorf("%w; the backups are set up without a lock", err)
		}
	}
	printTargets(c, targets)
	return nil
}

const offeredLockDays = 30

func acceptsLock(c *cobra.Command) bool {
	return cli.Confirm(c, false, fmt.Sprintf("The bucket has Object Lock. With it, an intruder cannot destroy the "+
		"backups of the last %d days. Nobody can delete a locked object, not even you, and its storage is billed for up "+
		"to a quarter longer. Lock the backups in compliance mode?", offeredLockDays)) == nil
}

func printTargets(c *cobra.Command, targets *api.BackupTargets) {
	out := c.OutOrStdout()
	fmt.Fprintf(out, "The site's own backups go to %s every hour.\n", cli.Printable(targets.Site))
	if targets.Data != "" {
		fmt.Fprintf(out, "Backups of data go to %s every day, and those of volumes in Ceph every hour; roost "+
			"backup status shows them.\n", cli.Printable(targets.Data))
	}
	if targets.LockDays > 0 {
		fmt.Fprintf(out, "They can be restored for %d days after anybody has deleted them.\n", targets.LockDays)
	} else if targets.Lockable {
		fmt.Fprintf(c.ErrOrStderr(), "Note: Whoever controls a controller can delete these backups. To prevent that, "+
			"repeat the command with --lock-days %d.\n", offeredLockDays)
	}
	for _, note := range targets.Notes {
		fmt.Fprintln(c.ErrOrStderr(), "Note:", cli.Printable(note))
	}
}

// locationFlags holds the parts of a location that its URL does not have.
type locationFlags struct {
	endpoint, region, accessKey, caFile string
	username, domain                    string
	passwordFile                        string
}

func (l *locationFlags) define(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&l.endpoint, "endpoint", "", "`URL` of the S3 service, as https://HOST[:PORT]")
	f.StringVar(&l.region, "region", "", "region of the S3 bucket (default: us-east-1)")
	f.StringVar(&l.accessKey, "access-key", "", "`ID` of the S3 access key")
	f.StringVar(&l.caFile, "ca-file", "", "`file` with the private CA of the S3 service, in PEM")
	f.StringVar(&l.username, "username", "", "`name` of the SMB account")
	f.StringVar(&l.domain, "domain", "", "domain of the SMB account (default: the server's)")
	f.StringVar(&l.passwordFile, "password-file", "",
		"`file` with the SMB password or the S3 secret key; - reads standard input")
}

// location returns a location without its password.
func (l *locationFlags) location(c *cobra.Command, text string) (*spec.BackupTarget, error) {
	to, err := spec.ParseBackupLocation(text)
	switch {
	case err != nil:
		return nil, err
	case to.S3 == nil && l.endpoint+l.region+l.accessKey+l.caFile != "":
		return nil, errors.New("cannot use --endpoint, --region, --access-key or --ca-file: they are for s3://")
	case to.SMB == nil && l.username+l.domain != "":
		return nil, errors.New("cannot use --username or --domain: they are for smb://")
	case to.Directory != "" && l.passwordFile != "":
		return nil, errors.New("cannot use --password-file: a directory has no password")
	case to.S3 != nil && (l.endpoint == "" || l.accessKey == ""):
		return nil, errors.New("cannot use a bucket without --endpoint and --access-key")
	case to.SMB != nil && l.username == "":
		return nil, errors.New("cannot use a share without --username")
	case to.Directory == "" && l.passwordFile == "" && cli.Terminal(c) == nil:
		return nil, errors.New("cannot ask for the password without a terminal; add --password-file")
	case to.SMB != nil:
		to.SMB.Username = l.username
		to.SMB.Domain = l.domain
	case to.S3 != nil:
		to.S3.Endpoint = l.endpoint
		to.S3.Region = l.region
		to.S3.AccessKey = l.accessKey
	}
	if l.caFile != "" {
		authority, err := userfile.Read(l.caFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read the CA: %w", err)
		}
		to.S3.Authority = string(authority)
	}
	return to, nil
}

// readPassword adds the password to a location.
func (l *locationFlags) readPassword(c *cobra.Command, to *spec.BackupTarget) (err error) {
	read := func(prompt string) (string, error) {
		if l.passwordFile != "" {
			return readLine(c.InOrStdin(), l.passwordFile)
		}
		return cli.AskSecret(c, prompt)
	}
	if to.S3 != nil {
		to.S3.Password, err = read("Secret key of " + to.S3.AccessKey + ":")
	} else if to.SMB != nil {
		to.SMB.Password, err = read("Password of " + to.SMB.Username + ":")
	}
	return err
}
