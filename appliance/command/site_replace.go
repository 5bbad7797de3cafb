package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup/kit"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/installation"
	"roost/appliance/command/jsonfile"
	"roost/appliance/command/ledger"
	"roost/appliance/hub/hubclient"
	"roost/appliance/setup"
	"roost/images"
	"roost/images/bytesize"
)

// SiteReplace returns the roost site replace command.
func SiteReplace(reader BackupReader) *cobra.Command {
	r := &replacement{reader: reader}
	c := &cobra.Command{
		Use:   "replace KIT|NAME|DIR [ADDRESS]",
		Short: "Replace the dead host of a one-host site by a spare",
		Long: "Install a spare from the site's newest backup, with the release and the configuration of the old host, " +
			"and restore its VMs and volumes. The old host must be off. If the command is interrupted, repeat it on " +
			"the same computer. It ends with a list of what did not come back, and then its exit status is not 0.\n\n" +
			"KIT is the recovery kit from roost backup setup, with which the backup is read from its target. The " +
			"spare boots a medium from roost site medium, or you give the ADDRESS on its screen. DIR, the directory " +
			"from roost site init, also needs --backup.\n\n" +
			"NAME or hub:NAME is a site of the fleet; its spare boots a medium from roost fleet medium.",
		Example: "  roost site replace mysite.kit --root-key root.key --wait\n" +
			"  roost site replace berlin-1 --machine \"bag gem civ lau fin cer dic har\" --recovery-key recovery.key\n" +
			"  roost site replace mysite 192.0.2.57 --backup mysite.backup",
		Args: machineArgs(&r.flags, 1),
	}
	defineMachineFlags(c, &r.flags)
	f := c.Flags()
	f.Lookup("nic").Usage = "NICs of the spare, as OLD=NEW,... with names or MAC addresses (default: by their links)"
	f.StringVar(&r.backupFile, "backup", "", "`file` with a backup of the site (default: from the target or the hub)")
	f.Lookup("root-key").Usage = "file with the site's root key (default: root.key next to the kit or the site file)"
	f.StringSliceVar(&r.cephDisks, "ceph", nil, "`disk` for Ceph; repeatable (default: blank ones of the former sizes)")
	f.BoolVar(&r.hostIsOff, "old-host-is-off", false, "confirm that the old host is powered off, which --yes does not")
	undo := f.Bool("undo", false, "return a site of the fleet to its old host, and retire the spare")
	c.MarkFlagsMutuallyExclusive("undo", "backup")
	c.RunE = func(c *cobra.Command, args []string) error {
		r.command, r.Log = c, &installation.Log{Writer: c.ErrOrStderr()}
		name, remote := strings.CutPrefix(args[0], "hub:")
		switch {
		case !remote && !*undo && (r.backupFile != "" || kit.IsFile(args[0])):
			return r.directly(args[0], strings.Join(args[1:], ""))
		case len(args) > 1 || !*undo && r.flags.Fingerprint == "":
			return cli.Usage(c, errors.New("want KIT [ADDRESS], NAME with --machine, or DIR [ADDRESS] with --backup"))
		case *undo:
			return withHub(r.undo)(c, []string{name})
		}
		return withHub(r.throughHub)(c, []string{name})
	}
	return c
}

// findSite reads a site of the fleet, and this computer's record of its replacements.
func (r *replacement) findSite(ctx context.Context, hub *hubclient.Client, name string) (err error) {
	if r.site, err = ledger.Find(ctx, hub, name); err != nil {
		return err
	}
	dir, err := ledger.Dir()
	if err == nil {
		r.grants, err = ledger.ReadGrants(filepath.Join(dir, r.site.Site), r.site.Root)
	}
	return err
}

func (r *replacement) throughHub(c *cobra.Command, hub *hubclient.Client, args []string) (err error) {
	ctx := c.Context()
	if err := r.findSite(ctx, hub, args[0]); err != nil {
		return err
	}
	s := r.site
	switch report := s.Listed.Report; {
	case s.Plan != nil:
		return fmt.Errorf("cannot replace site %s: it is not installed; run roost site install hub:%[1]s", s.Name)
	case s.Listed.Hosts > 1:
		return fmt.Errorf("cannot replace site %s: it has %d hosts; see docs/operate/recovery.md", s.Name,
			s.Listed.Hosts)
	case report != nil && (report.Offline || !slices.Contains(report.Allow, api.AllowReach) ||
		!slices.Contains(report.Allow, api.AllowPeople)):
		return fmt.Errorf("cannot replace site %s through the hub: its membership does not allow access; use its "+
			"directory and --backup in its network", s.Name)
	}
	if r.Root, r.rootKey, err = s.OpenRoot(c, r.flags.RootKey, r.flags.RecoveryKey); err != nil {
		return err
	}
	r.name, r.checkDown = s.Name, r.checkSilent
	r.Connect = func(ctx context.Context) (*client.Client, error) { return r.retiring().Connect(ctx) }
	err = r.install(ctx, func(ctx context.Context) (*setup.Client, error) {
		return installation.CallMachine(ctx, hub, s.Name, r.flags.Fingerprint)
	})
	if err == nil {
		_, err = s.Reload(ctx)
	}
	if err == nil {
		err = r.retiring().Save(ctx)
	}
	if err != nil {
		return err
	}
	return r.finish(ctx)
}

// retiring returns a copy of the site whose admission retires the spare's predecessors. It is not signed yet.
func (r *replacement) retiring() *ledger.Site {
	s := *r.site
	s.Admission = new(*s.Admission)
	s.Retired = ledger.SortedDigests(s.Retired, r.grants.Replacement.Retired)
	return &s
}

func (r *replacement) checkSilent(ctx context.Context) error {
	listed, err := hubclient.Get[api.FleetSite](ctx, r.site.Hub, hubclient.SitePath(r.site.Name))
	if err == nil && listed.State == api.SiteConnected {
		return fmt.Errorf("cannot replace the host of site %s: it is connected to the hub; turn it off, and wait until "+
			"roost fleet sites lists it as silent", r.site.Name)
	}
	return err
}

// readBackup returns the file of --backup, or else the newest backup at the hub or at the target.
func (r *replacement) readBackup(ctx context.Context) (content []byte, err error) {
	path := r.backupFile
	switch {
	case r.lost == nil || r.lost.repository() == nil && path != "":
	case path != "":
		r.saved, _ = r.lost.listBackups(ctx, r.reader) // only for their date; the spare may reach the target
	default:
		dir, err := os.MkdirTemp("", "roost-restore-")
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(dir)
		if path, r.saved, err = r.lost.fetchBackup(ctx, r.reader, dir); err != nil {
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
	if content, err = io.ReadAll(io.LimitReader(from, setup.MaxBackup)); len(content) == setup.MaxBackup {
		return nil, fmt.Errorf("cannot use a backup of more than %s; restore it with roost pxe serve --restore",
			bytesize.Decimal(setup.MaxBackup))
	}
	return content, err
}

func (r *replacement) undo(c *cobra.Command, hub *hubclient.Client, args []string) error {
	ctx := c.Context()
	if err := r.findSite(ctx, hub, args[0]); err != nil {
		return err
	}
	s, former := r.site, r.grants.Replacement.Former
	if former == "" {
		return fmt.Errorf("cannot undo the replacement of site %s: this computer has no record of one", s.Name)
	}
	if slices.Contains(s.Retired, former) && s.Listed.State == api.SiteConnected { // so it is not the old host
		return fmt.Errorf("cannot undo the replacement of site %s: the spare is connected; turn it off, and wait until "+
			"roost fleet sites lists the site as silent", s.Name)
	}
	err := cli.Confirm(c, r.flags.Yes,
		"Changes since the replacement will be lost. Is the spare off, and will it be erased?")
	if err != nil {
		return err
	}
	s.Retired = slices.DeleteFunc(ledger.SortedDigests(s.Retired, r.grants.Authorities), func(ca images.Digest) bool {
		return ca == former
	})
	if err := s.Save(ctx); err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "Turn the old host of site %s on. It resumes when it has reached the hub.\n", s.Name)
	r.grants.Replacement = ledger.Replacement{}
	return jsonfile.Write(r.grants.Dir, ledger.GrantsFile, r.grants)
}

func (r *replacement) directly(path, address string) (err error) {
	c := r.command
	if r.lost, err = openLostSite(c, path, r.flags.RootKey); err != nil {
		return err
	}
	if _, err := r.lost.contextPath(); err != nil {
		return err
	}
	if r.grants, err = r.lost.readGrants(); err != nil {
		return err
	}
	file := r.lost.file
	r.name, r.Root, r.rootKey = file.Name, r.lost.root, r.lost.key
	r.checkDown = func(ctx context.Context) error {
		name, _ := r.lost.users.linkedName(ctx, file) // the hub may be unreachable
		if name != "" || responds(ctx, r.lost.context()) {
			return fmt.Errorf("cannot replace the host of site %s: it is running; turn it off first", file.Name)
		}
		return nil
	}
	r.Connect = func(context.Context) (*client.Client, error) { return r.locate(r.lost.context()).Client() }
	u, _ := url.Parse(file.Controller) // validated
	once := r.flags
	once.Wait = cli.Wait{}
	err = r.install(c.Context(), func(context.Context) (*setup.Client, error) {
		return once.Dial(c, cmp.Or(address, u.Host), r.rootKey)
	})
	if err == nil {
		err = r.lost.admit(c.Context(), c.ErrOrStderr(), r.locate)
	}
	if err != nil {
		return err
	}
	return r.finish(c.Context())
}

// locate changes a context so that it finds the spare, and refuses its predecessors.
func (r *replacement) locate(next *client.Context) *client.Context {
	next.Retired = ledger.SortedDigests(next.Retired, r.grants.Replacement.Retired)
	if r.backup != nil {
		next.Controllers = append(next.Controllers, r.backup.Controllers...)
	}
	next.Controllers = slices.Compact(slices.Sorted(slices.Values(next.Controllers)))
	return next
}

// responds reports whether a controller of a site responds, even with an error.
func responds(ctx context.Context, own *client.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	site, err := own.Client()
	if err == nil {
		defer site.Close()
		_, err = site.Site(ctx)
	}
	_, refused := errors.AsType[*api.Problem](err)
	return err == nil || refused
}
