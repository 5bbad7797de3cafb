//go:build linux

package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/backup"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/control/seed"
	"roost/appliance/trust"
)

// ReadSeed reads the site file or the recovery kit of the site whose first controller is to be installed.
func ReadSeed(c *cobra.Command, path, rootKey, state string) (*Site, *seed.Config, error) {
	s, err := OpenSite(c, path, rootKey)
	if err != nil {
		return nil, nil, err
	}
	for _, problem := range s.File.Problems() { // a stored file may have some, and a restore may need it
		fmt.Fprintf(c.ErrOrStderr(), "Warning: %s: %s\n", path, problem)
	}
	return s, &seed.Config{Site: s.File, RootKey: s.Key, Dir: cmp.Or(state, filepath.Join(s.dir, "seed"))}, nil
}

// NetworkRestore is the part of roost pxe serve that starts the first controller from a backup.
type NetworkRestore struct {
	Reader           BackupReader
	File             string // a backup or a recovery kit; empty for a new site
	Drill, HostIsOff bool
	MAC, NIC, Disk   string
	Wipe             bool

	Site      *Site
	temporary string         // directory of a backup from the target
	backup    *backup.Backup // its file is closed
	origin    *backup.Origin
}

// Prepare completes the configuration of a seed that restores a site.
func (r *NetworkRestore) Prepare(c *cobra.Command, config *seed.Config) (err error) {
	if r.File == "" {
		return nil
	}
	invoker, err := sudoDirs()
	if err != nil {
		return err
	}
	r.Site.Users = append(r.Site.Users, invoker...)
	for _, own := range r.Site.Users.contexts(&r.Site.Key.PublicKey) {
		config.Controllers = slices.Concat(config.Controllers, []string{own.URL}, own.Controllers)
	}
	config.Restore = r.File
	config.NICs = r.NIC
	if r.MAC != "" { // a kit needs it; without it, the user has adapted the site file to the new machine
		if err := r.useBackup(c, config); err != nil {
			return err
		}
		if err := config.UseMachine(r.MAC); err != nil {
			return cli.Usage(c, err)
		}
		config.Site.First.Disk = r.Disk
		config.Site.First.Wipe = r.Wipe
	}
	config.CheckHub = checkNotLinked(c, r.Site.Users, config.Site)
	config.TakeOver = r.HostIsOff
	if !r.HostIsOff && !r.Drill && cli.Terminal(c) != nil {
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
func (r *NetworkRestore) useBackup(c *cobra.Command, config *seed.Config) (err error) {
	fetches := r.File == r.Site.path
	data := ""
	if fetches {
		r.temporary, err = os.MkdirTemp("", "roost-restore-")
		if err != nil {
			return err
		}
		path, all, err := r.Site.FetchBackup(c.Context(), r.Reader, r.temporary)
		if err != nil {
			return err
		}
		config.Restore = path
		data = "Data backup  " + DescribeDataBackups(all) + "\n"
	}
	if err := r.readBackup(config.Restore); err != nil {
		return err
	}
	if fetches && SignedByAny(r.backup.Signers, r.Site.Retired()) {
		return ErrRetiredSigner(r.backup)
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
func (r *NetworkRestore) readBackup(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("cannot restore site %s: %w", r.Site.File.Name, err)
	}
	defer file.Close()
	r.backup, _, err = CheckBackup(file, r.Site.File.Root)
	if err != nil {
		return err
	}
	key, err := r.backup.Unlock(r.Site.Key)
	if err != nil {
		return err
	}
	r.origin, err = r.backup.ReadOrigin(key)
	return err
}

// selectController prefers the controller that has made the backup, because that of a kit may have left the site years
// ago. Among several hosts, a site file selects one itself.
func (r *NetworkRestore) selectController(config *seed.Config) error {
	o := r.origin
	kit := r.Site.kit
	described := o.Config != nil && len(r.backup.Controllers) > 0
	switch {
	case described && (o.Hosts == 1 || kit != nil):
		config.Site = withOrigin(config.Site, r.backup, o)
		config.Origin = o
		// With Ceph, its rebuild makes workloads and backups wait for the data.
		config.Spare = o.Hosts == 1 && o.Config.Ceph == nil
	case kit != nil && SignedByAny(kit.Signers, r.Site.Retired()):
		return errors.New("cannot use the recovery kit with this backup: the kit's controller has left the site, and " +
			"a backup of release 0.4 describes no other; give the site's site.yaml to --seed, as in " +
			"docs/operate/backups.md#use-another-backup")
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

// Close removes a backup that was read from the target.
func (r *NetworkRestore) Close() {
	if r.temporary != "" {
		os.RemoveAll(r.temporary)
	}
}

// DescribeResult returns what the user must know about a restored controller.
func (r *NetworkRestore) DescribeResult(config *seed.Config) string {
	if r.File == "" {
		return ""
	}
	text := DescribeHostKey(&config.Site.Config, config.Site.Controller)
	if asOf := r.Site.AsOf; !asOf.IsZero() {
		text += "Restore the data of the same time, with roost backup restore --all --as-of " +
			asOf.Format(time.RFC3339) + "\n"
	}
	if !config.TakeOver {
		text += "It is a drill, and has not replaced the site. Erase it afterwards.\n"
	}
	text += "The state of this command in " + config.Dir + " is no longer needed.\n"
	if !slices.Contains(config.Controllers, config.Site.Controller) {
		text += "If you have no context for the site, get one with roost operator add NAME --role admin --root-key " +
			r.Site.keyFile + " --controller " + config.Site.Controller + "\n"
	}
	return text
}

// checkNotLinked returns a function that fails while the user's hub has the link of a site. It only warns if it cannot
// ask the hub: the user has confirmed that the controllers are off, and the site's uplink may be lost with them.
func checkNotLinked(c *cobra.Command, users UserDirs, site *trust.SiteFile) func(context.Context) error {
	return func(ctx context.Context) error {
		name, err := users.LinkedName(ctx, site)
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
