// Package replacement installs a spare in place of the only host of a site, and restores the site's data on it.
//
// Promises: nothing is installed while the old host is known to run; a repeated command continues an interrupted one.
package replacement

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/command/installation"
	"roost/appliance/command/ledger"
	"roost/appliance/command/recovery"
	"roost/appliance/hub/hubclient"
	"roost/appliance/setup"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/bytesize"
)

// Replacement installs a spare in place of a site's only host.
//
// The admission that retires the old host is only in the spare's grant at first. The hub gets it when the spare
// connects, so an attempt that fails before that leaves the old host usable.
type Replacement struct {
	installation.Installation
	command    *cobra.Command
	Reader     recovery.BackupReader
	Options    installation.Options
	BackupFile string
	CephDisks  []string
	HostIsOff  bool

	name      string
	site      *ledger.Site   // nil without a hub
	lost      *recovery.Site // nil with a hub
	rootKey   *ecdsa.PrivateKey
	grants    *ledger.Grants
	checkDown func(context.Context) error // fails while a controller of the site runs

	backup    *backup.Backup
	backupKey string
	origin    *backup.Origin
	saved     *api.DataBackups // nil if this computer has not read the target
	nics      []setup.NICMapping
	approved  string // the disks that may be erased
}

func (r *Replacement) begin(c *cobra.Command) {
	r.command = c
	r.Log = &installation.Log{Writer: c.ErrOrStderr()}
}

// install returns when the spare runs the site. It may do so already, after an interruption.
func (r *Replacement) install(ctx context.Context, dial func(context.Context) (*setup.Client, error)) error {
	pending := r.grants.Replacement.Pending
	runs := func(ctx context.Context) bool { return pending && installation.InService(ctx, r.Connect, "") == nil }
	if runs(ctx) {
		return nil
	}
	if err := r.checkDown(ctx); err != nil && !(pending && r.Options.Wait.On) { // the spare may be starting
		return err
	}
	content, err := r.readBackup(ctx)
	if err == nil {
		err = r.openBackup(content)
	}
	if err != nil {
		return err
	}
	if r.site == nil { // only a hub can supply the release
		r.Log.Print("The site ran " + display.Release(r.origin.Release) + ". The spare needs a medium of that release.")
	}
	err = r.Options.Await(r.command, func(ctx context.Context) (err error) {
		r.Machine = nil
		if !runs(ctx) {
			r.Machine, err = dial(ctx)
		}
		return err
	})
	if err != nil || r.Machine == nil {
		return err
	}
	defer r.Machine.Close()
	r.Resumes = pending
	r.Assign = r.assignSpare
	r.Approve = r.approveSpare
	r.Record = r.recordSpare
	return r.Run(ctx)
}

// openBackup verifies a backup. Whoever has the disk of a retired controller can sign one, and a hub could offer that.
func (r *Replacement) openBackup(content []byte) (err error) {
	r.backup, err = backup.Open(bytes.NewReader(content), int64(len(content)), r.Root.Root())
	if err != nil {
		return err
	}
	switch {
	case r.BackupFile != "" || images.DigestOf(content) == r.grants.Replacement.Backup: // the user has accepted it
	case r.site != nil && recovery.SignedByAny(r.backup.Signers, r.site.Retired):
		return fmt.Errorf("cannot trust the hub's backup of %s: a retired controller has made it; if you have no other, "+
			"download it with roost fleet backups, and use hub:%s with --backup",
			display.DateAndAge(r.backup.Time), r.name)
	case r.lost != nil && recovery.SignedByAny(r.backup.Signers, r.lost.Retired()):
		return recovery.ErrRetiredSigner(r.backup)
	}
	r.grants.Replacement.Backup = images.DigestOf(content)
	r.backupKey, err = r.backup.Unlock(r.rootKey)
	if err == nil {
		r.origin, err = r.backup.SoleHost(r.backupKey)
	}
	return err
}

func (r *Replacement) assignSpare(m *setup.Machine) (*api.Assignment, images.Version, error) {
	o := r.origin
	if r.site == nil && o.Release.Digest != m.Release.Digest {
		return nil, "", fmt.Errorf("cannot use the medium: the site ran another release, %s; create the medium from "+
			"the image that roost image iso --release %s:%s writes. If you no longer have that release, restore "+
			"the site to a later one with roost pxe serve --restore",
			o.Release.Ref(), o.Release.Name, o.Release.Version)
	}
	config, nics, err := m.MapNICs(o.Config, &o.Hardware, r.Options.NIC)
	if err != nil {
		return nil, "", err
	}
	first := trust.Selector{Name: r.backup.Host, Personality: string(o.Personality), Wipe: r.Options.Wipe}
	choice := setup.DiskChoice{System: r.Options.Disk, Ceph: r.CephDisks, Wipe: r.Options.Wipe, Former: o.Disk}
	first.Disk, config.Ceph, err = m.MapDisks(config, &o.Hardware, choice)
	if err != nil {
		return nil, "", err
	}
	a, err := m.Assign(&trust.SiteFile{
		Name: r.backup.Site, Root: r.Root.RootPEM(), Controller: r.backup.Controllers[0], First: first, Config: *config,
	})
	if err != nil {
		return nil, "", err
	}
	a.Schema = 2
	a.Restore = true
	a.Config.Revision = 0
	r.nics = nics
	a.Release = o.Release.Digest
	a.Repository = o.Release.Name
	return a, o.Release.Version, nil
}

// describeBackup states what a replacement brings back.
func (r *Replacement) describeBackup() string {
	data := "the newest at the site's target, which this computer has not read"
	switch d := r.origin.Data; {
	case d == nil:
		data = "NONE. The site has no backups of data, so the contents of its volumes and VMs are lost."
	case r.saved != nil:
		data = recovery.DescribeDataBackups(r.saved)
	case !d.Complete.IsZero():
		data = display.DateAndAge(d.Complete) + ", or a later one at the target"
	}
	text := fmt.Sprintf("Backup       %s, signed by the site; later changes are lost\nData backup  %s\nRelease      %s\n",
		display.DateAndAge(r.backup.Time), data, cli.Printable(display.Release(r.origin.Release)))
	if r.site != nil && !r.site.Listed.LastSeen.IsZero() {
		text += "Last seen    " + display.DateAndAge(r.site.Listed.LastSeen) + ", according to the hub\n"
	}
	if time.Since(r.backup.Time) > 48*time.Hour {
		text += "Warning: The backup is more than two days old. If the site has run since, look for a newer one.\n"
	}
	return text
}

// describeCephDisks lists the blank disks of Ceph, which [installation.DescribeAssignment] omits.
func describeCephDisks(a *api.Assignment) (text string) {
	if a.Config.Ceph == nil {
		return ""
	}
	for _, d := range a.Config.Ceph.Disks {
		if !d.Wipe {
			text += "Ceph will erase disk " + cli.Printable(d.Path) + ", which is blank.\n"
		}
	}
	return text
}

func (r *Replacement) approveSpare(m *setup.Machine, a *api.Assignment) error {
	c := r.command
	w := r.command.ErrOrStderr()
	r.approved = describeCephDisks(a)
	fmt.Fprint(w, r.describeBackup(), "\n", installation.DescribeMachine(m, r.Machine.Key), "\n")
	fmt.Fprint(w, installation.DescribeAssignment(m, a), r.approved)
	for _, p := range r.nics {
		fmt.Fprintln(w, cli.Printable("NIC "+p.To.Name+" replaces "+p.From.Name+"."))
	}
	for _, d := range r.origin.Hardware.Disks {
		if d.HasName(r.origin.Disk) && m.Disk(a.Disk).Size < d.Size/10*9 {
			fmt.Fprintf(w, "Warning: The old system disk had %s. Local volumes and VMs may not fit.\n",
				bytesize.Decimal(d.Size))
		}
	}
	for _, d := range a.Config.Devices {
		if err := m.Enrollment.Inventory.CheckCard(d); err != nil {
			fmt.Fprintln(w, cli.Printable(fmt.Sprintf("Warning: Device %s will be missing: %v.", d.Name, err)))
		}
	}
	switch {
	case r.Options.Yes && r.Options.Fingerprint == "":
		return errors.New("cannot use --yes without --machine: the fingerprint must be compared with the screen")
	case !r.HostIsOff && cli.Terminal(c) == nil:
		return errors.New("cannot ask whether the old host is off: a site without its uplink also looks dead; nothing " +
			"was changed; have it unplugged, and add --old-host-is-off")
	}
	err := cli.Confirm(c, r.HostIsOff, "A site without its uplink also looks dead. Has someone turned the old host off?")
	if err != nil {
		return err
	}
	return cli.Confirm(c, r.Options.Yes,
		"Is this the fingerprint on the spare's screen, and may these disks be erased?")
}

func (r *Replacement) recordSpare(ctx context.Context, m *setup.Machine, a *api.Assignment) ([]byte, error) {
	if describeCephDisks(a) != r.approved {
		return nil, fmt.Errorf("cannot continue: %w, and its disks have changed; repeat the command",
			installation.ErrRestarted)
	}
	node, err := certificate.RequestedKey(m.Enrollment.Request)
	if err = errors.Join(err, r.checkDown(ctx)); err != nil { // the confirmation may have taken long
		return nil, err
	}
	earlier, err := r.grants.Add(m)
	if err != nil {
		return nil, err
	}
	o := r.origin
	record := &r.grants.Replacement
	a.Retired = ledger.SortedDigests(earlier, o.Retired, []images.Digest{o.Authority})
	record.Pending = true
	record.Former = o.Authority
	record.Retired = a.Retired
	record.CephGeneration = o.CephGeneration
	record.AsOf = cmp.Or(r.lost, &recovery.Site{}).AsOf
	r.grants.Installed = true
	if err := r.grants.Save(); err != nil {
		return nil, err
	}
	if r.site != nil {
		if _, err := r.site.Reload(ctx); err != nil {
			return nil, err
		}
		s := r.retiring()
		s.Entry.Admission, err = s.Hub.SignAdmission(*s.Admission, s.Version)
		if err != nil {
			return nil, err
		}
		a.Retired = s.Retired
		a.Fleet = s.Membership()
	}
	var out bytes.Buffer
	r.backup.Spare = true
	err = r.backup.AddRecipient(&out, r.backupKey, r.Root, node)
	return out.Bytes(), err
}

// readBackup returns the file of --backup, or else the newest backup at the hub or at the target.
func (r *Replacement) readBackup(ctx context.Context) (content []byte, err error) {
	path := r.BackupFile
	switch {
	case r.lost == nil || r.lost.Repository() == nil && path != "":
	case path != "":
		r.saved, _ = r.lost.ListBackups(ctx, r.Reader) // only for their date; the spare may reach the target
	default:
		dir, err := os.MkdirTemp("", "roost-restore-")
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(dir)
		path, r.saved, err = r.lost.FetchBackup(ctx, r.Reader, dir)
		if err != nil {
			return nil, err
		}
	}
	var from io.ReadCloser
	if path != "" {
		from, err = os.Open(path)
	} else {
		from, err = r.site.Hub.Stream(ctx, http.MethodGet, hubclient.SitePath(r.name)+"/backups/latest", nil)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the backup of site %s: %w", r.name, err)
	}
	defer from.Close()
	content, err = io.ReadAll(io.LimitReader(from, setup.MaxBackup))
	if len(content) == setup.MaxBackup {
		return nil, fmt.Errorf("cannot use a backup of more than %s; restore it with roost pxe serve --restore",
			bytesize.Decimal(setup.MaxBackup))
	}
	return content, err
}
