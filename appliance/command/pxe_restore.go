//go:build linux

package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/backup"
	"roost/appliance/backup/kit"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/control/seed"
	"roost/appliance/trust"
)

// networkRestore is the part of roost pxe serve that starts the first controller from a backup.
type networkRestore struct {
	reader           BackupReader
	file             string // a backup or a recovery kit; empty for a new site
	drill, hostIsOff bool
	mac, nic, disk   string
	wipe             bool

	site      *lostSite
	temporary string         // directory of a backup from the target
	backup    *backup.Backup // its file is closed
	origin    *backup.Origin
}

func (r *networkRestore) define(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&r.file, "restore", "", "recovery kit of the site to restore, or with --seed a backup `file`")
	f.BoolVar(&r.drill, "drill", false,
		"with --restore, omit the site's hub, backup target, receivers and BMCs (default without a terminal)")
	f.BoolVar(&r.hostIsOff, "old-host-is-off", false,
		"with --restore, confirm that all controllers of the site are off for good, and replace them")
	f.StringVar(&r.mac, "mac", "", "with --restore, MAC `address` of the NIC from which the new machine boots")
	f.StringVar(&r.nic, "nic", "", "with --mac, its other NICs, as OLD=NEW,... (default: by their links)")
	f.StringVar(&r.disk, "disk", "", "with --mac, disk to install to (default: one like the former, or the smallest)")
	f.BoolVar(&r.wipe, "wipe", false, "with --mac, install even if the disk contains data, and erase that data")
	c.MarkFlagsMutuallyExclusive("drill", "old-host-is-off")
}

// checkFlags returns the file that describes the site: that of --seed, or else a recovery kit, or "".
func (r *networkRestore) checkFlags(c *cobra.Command, seedFile string) (string, error) {
	for _, needs := range [][2]string{
		{"drill", "restore"}, {"old-host-is-off", "restore"}, {"mac", "restore"},
		{"nic", "mac"}, {"disk", "mac"}, {"wipe", "mac"},
	} {
		if c.Flags().Changed(needs[0]) && c.Flag(needs[1]).Value.String() == "" {
			return "", cli.Usage(c, fmt.Errorf("--%s needs --%s", needs[0], needs[1]))
		}
	}
	switch restoresKit := kit.IsFile(r.file); {
	case restoresKit && seedFile != "":
		return "", cli.Usage(c, errors.New("a recovery kit describes its site; omit --seed"))
	case r.file != "" && !restoresKit && seedFile == "":
		return "", cli.Usage(c, errors.New("--restore needs --seed, unless it names a recovery kit"))
	case r.file == "" && kit.IsFile(seedFile):
		return "", cli.Usage(c, errors.New("a recovery kit is for a restore; give it to --restore"))
	case r.mac == "" && (restoresKit || kit.IsFile(seedFile)):
		return "", cli.Usage(c, errors.New("a recovery kit needs --mac, with the MAC address of the new machine"))
	case restoresKit:
		return r.file, nil
	}
	return seedFile, nil
}

// prepare completes the configuration of a seed that restores a site.
func (r *networkRestore) prepare(c *cobra.Command, config *seed.Config) (err error) {
	if r.file == "" {
		return nil
	}
	invoker, err := sudoDirs()
	if err != nil {
		return err
	}
	r.site.users = append(r.site.users, invoker...)
	for _, own := range r.site.users.contexts(&r.site.key.PublicKey) {
		config.Controllers = slices.Concat(config.Controllers, []string{own.URL}, own.Controllers)
	}
	config.Restore, config.NICs = r.file, r.nic
	if r.mac != "" { // a kit needs it; without it, the user has adapted the site file to the new machine
		if err := r.useBackup(c, config); err != nil {
			return err
		}
		if err := config.UseMachine(r.mac); err != nil {
			return cli.Usage(c, err)
		}
		config.Site.First.Disk, config.Site.First.Wipe = r.disk, r.wipe
	}
	config.CheckHub = checkNotLinked(c, r.site.users, config.Site)
	config.TakeOver = r.hostIsOff
	if !r.hostIsOff && !r.drill && cli.Terminal(c) != nil {
		const question = "A site without its uplink also looks dead. Has someone turned all its controllers off for good?"
		if err := cli.Confirm(c, false, question); err != nil {
			return fmt.Errorf("%w; to test the backup while the site runs, add --drill", err)
		}
		config.TakeOver = true
	}
	if !config.TakeOver {
		fmt.Fprintln(c.ErrOrStderr(), "This is a drill: the copy has no hub, receivers or BMCs, and writes no backups. "+
			"To replace a lost site, stop now, and add --old-host-is-off.")
	}
	if r.backup == nil {
		return r.readBackup(config.Restore)
	}
	return nil
}

// useBackup reads the backup from the target, unless the user has named one, and selects the controller to replace.
func (r *networkRestore) useBackup(c *cobra.Command, config *seed.Config) (err error) {
	fetches := r.file == r.site.path
	data := ""
	if fetches {
		if r.temporary, err = os.MkdirTemp("", "roost-restore-"); err != nil {
			return err
		}
		path, all, err := r.site.fetchBackup(c.Context(), r.reader, r.temporary)
		if err != nil {
			return err
		}
		config.Restore = path
		data = "Data backup  " + describeDataBackups(all) + "\n"
	}
	if err := r.readBackup(config.Restore); err != nil {
		return err
	}
	if fetches && signedByAny(r.backup.Signers, r.site.retired()) {
		return errRetiredSigner(r.backup)
	}
	if err := r.selectController(config); err != nil {
		return err
	}
	fmt.Fprintf(c.ErrOrStderr(), "Backup       %s, signed by the site; later changes are lost\n%sController   %s\n",
		display.DateAndAge(r.backup.Time), data,
		cli.Printable(cmp.Or(config.Site.First.Name, "controller-0")+", at "+config.Site.Controller))
	return nil
}

// readBackup verifies a backup, and reads its description of the controller that has made it.
func (r *networkRestore) readBackup(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("cannot restore site %s: %w", r.site.file.Name, err)
	}
	defer file.Close()
	if r.backup, _, err = checkBackup(file, r.site.file.Root); err != nil {
		return err
	}
	key, err := r.backup.Unlock(r.site.key)
	if err != nil {
		return err
	}
	r.origin, err = r.backup.ReadOrigin(key)
	return err
}

// selectController prefers the controller that has made the backup, because that of a kit may have left the site years
// ago. Among several hosts, a site file selects one itself.
func (r *networkRestore) selectController(config *seed.Config) error {
	o, kit := r.origin, r.site.kit
	described := o.Config != nil && len(r.backup.Controllers) > 0
	switch {
	case described && (o.Hosts == 1 || kit != nil):
		config.Site = withOrigin(config.Site, r.backup, o)
		config.Origin = o
		// With Ceph, its rebuild makes workloads and backups wait for the data.
		config.Spare = o.Hosts == 1 && o.Config.Ceph == nil
	case kit != nil && signedByAny(kit.Signers, r.site.retired()):
		return errors.New("cannot use the recovery kit with this backup: the kit's controller has left the site, and " +
			"a backup of release 0.4 describes no other; give the site's site.yaml to --seed, as in " +
			"docs/operate/data-restore.md#use-another-backup")
	}
	return nil
}

// withOrigin returns a site file whose first controller is the one that has made a backup. It has no operators: the
// restored site has those of the backup, and a former one must not control the seed.
func withOrigin(file *trust.SiteFile, b *backup.Backup, o *backup.Origin) *trust.SiteFile {
	next := &trust.SiteFile{
		Name: b.Site, Root: file.Root, Controller: b.Controllers[0], Config: *o.Config,
		First: trust.Selector{MAC: cmp.Or(o.BootMAC, file.First.MAC), Name: b.Host, Personality: string(o.Personality)},
	}
	if slices.Contains(b.Controllers, o.URL) {
		next.Controller = o.URL
	}
	next.Config.Revision = 0
	return next
}

func (r *networkRestore) close() {
	if r.temporary != "" {
		os.RemoveAll(r.temporary)
	}
}

// describeResult returns what the user must know about a restored controller.
func (r *networkRestore) describeResult(config *seed.Config) string {
	if r.file == "" {
		return ""
	}
	text := describeHostKey(&config.Site.Config, config.Site.Controller)
	if !config.TakeOver {
		text += "It is a drill, and has not replaced the site. Erase it afterwards.\n"
	}
	text += "The state of this command in " + config.Dir + " is no longer needed.\n"
	if !slices.Contains(config.Controllers, config.Site.Controller) {
		text += "If you have no context for the site, get one with roost operator add NAME --role admin --root-key " +
			r.site.keyFile + " --controller " + config.Site.Controller + "\n"
	}
	return text
}

// checkNotLinked returns a function that fails while the user's hub has the link of a site. It only warns if it cannot
// ask the hub: the user has confirmed that the controllers are off, and the site's uplink may be lost with them.
func checkNotLinked(c *cobra.Command, users userDirs, site *trust.SiteFile) func(context.Context) error {
	return func(ctx context.Context) error {
		name, err := users.linkedName(ctx, site)
		switch {
		case err != nil:
			fmt.Fprintf(c.ErrOrStderr(), "Warning: cannot ask the hub whether the site still runs; if it does, stop "+
				"now, and use --drill: %s\n", cli.Printable(err.Error()))
		case name != "":
			return fmt.Errorf("cannot replace the controller of site %s: it is connected to the hub as %s, and would "+
				"be locked out. To test a backup, use --drill; otherwise power its controllers off permanently, "+
				"and wait until roost fleet sites lists it as silent", site.Name, cli.Printable(name))
		}
		return nil
	}
}
