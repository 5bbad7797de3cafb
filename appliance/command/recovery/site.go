// Package recovery brings back a site that has lost its controllers, with its root key. It reads the recovery kit or
// the site file, finds and verifies backups without the site, prepares a restore over the network, and recovers the
// quorum of a remaining controller.
//
// Promises: a backup, a kit or a repository that a retired controller has signed is used only if the user has chosen or
// confirmed it; the context of another site with the same name is never replaced.
package recovery

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/backup/kit"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/configfile"
	"roost/appliance/command/display"
	"roost/appliance/command/ledger"
	"roost/appliance/command/rootkey"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

// Site is what this computer has of a site that is to be restored: its root key, and its recovery kit or its
// site file.
type Site struct {
	File *trust.SiteFile
	kit  *kit.Kit // nil with a site file
	path string   // path of the kit or the site file, as the user has given it
	dir  string   // directory of that file

	AsOf time.Time // time of the backups to read; zero: the newest

	Root    *trust.Authority
	Key     *ecdsa.PrivateKey
	keyText []byte
	keyFile string

	own   *client.Context // the user's context for the site; may be nil
	Users UserDirs        // directories with retired controllers and the login to a hub
}

// OpenSite reads a recovery kit, a site file or its directory. The root key is next to it, unless keyFile is set.
func OpenSite(c *cobra.Command, path, keyFile string) (s *Site, err error) {
	s = &Site{path: path, dir: filepath.Dir(path), AsOf: AsOf(c), Users: ownDirs()}
	sealed := kit.ReadFile(path)
	if sealed == nil && kit.IsFile(path) {
		_, err := os.Stat(path)
		return nil, fmt.Errorf("cannot read the recovery kit %s: %w", path, cmp.Or(err, kit.ErrNotKit))
	}
	if sealed == nil {
		s.File, s.dir, err = configfile.ReadSite(c, path)
		if err != nil {
			return nil, err
		}
	}
	s.keyFile = cmp.Or(keyFile, filepath.Join(s.dir, "root.key"))
	s.Key, s.keyText, err = rootkey.Read(c, s.keyFile)
	if errors.Is(err, os.ErrNotExist) && keyFile == "" {
		return nil, fmt.Errorf("%w; name it with --root-key", err)
	} else if err != nil {
		return nil, err
	}
	if sealed != nil {
		s.kit, err = kit.Open(sealed, s.Key)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		s.File = &s.kit.Site
	}
	s.Root, err = trust.OpenAuthority([]byte(s.File.Root), s.Key)
	if err != nil {
		return nil, fmt.Errorf("cannot use %s for site %s: it is not this site's root key", s.keyFile, s.File.Name)
	}
	if own, _, err := client.Load(s.File.Name); err == nil && own.Root == s.File.Root {
		s.own = own
	}
	return s, nil
}

// ReadGrants returns this computer's record of the site's grants. The directory of a kit may be read-only, or have the
// kits of other sites, so its record is where that of a fleet's site is.
func (s *Site) ReadGrants() (*ledger.Grants, error) {
	if s.kit == nil {
		return ledger.ReadGrants(s.dir, s.File.Root)
	}
	dir, err := ledger.Dir()
	if err != nil {
		return nil, err
	}
	return ledger.ReadGrants(filepath.Join(dir, images.DigestOf(s.Root.Root().Raw).Hex()), s.File.Root)
}

// Retired returns the CAs of the controllers that are known to have left the site.
func (s *Site) Retired() []images.Digest {
	list := s.Users.retired(&s.Key.PublicKey)
	if s.kit != nil {
		list = ledger.SortedDigests(list, s.kit.Retired)
	}
	return list
}

// Context returns a context that is not stored: with the user's credentials, or with the root key if there are none.
func (s *Site) Context() *client.Context {
	if s.own == nil {
		return s.rootContext()
	}
	next := s.rootContext()
	next.Certificate = s.own.Certificate
	next.Key = s.own.Key
	return next
}

func (s *Site) rootContext() *client.Context {
	next := &client.Context{
		Site: s.File.Name, URL: s.File.Controller, Controllers: []string{s.File.Controller}, Retired: s.Retired(),
		Root: s.File.Root, Certificate: s.File.Root, Key: string(s.keyText),
	}
	if s.own != nil {
		next.URL = s.own.URL
		next.Controllers = slices.Concat([]string{s.own.URL}, s.own.Controllers, next.Controllers)
	}
	return next
}

// FetchBackup writes the site's backup from the last run of its backups of data to a temporary directory, and returns
// its path with all backups at the target. A newer one may exist elsewhere, but only this one fits the saved data.
func (s *Site) FetchBackup(ctx context.Context, reader BackupReader, dir string) (string, *api.DataBackups, error) {
	all, err := s.ListBackups(ctx, reader)
	if err != nil {
		return "", nil, err
	}
	i := slices.IndexFunc(all.Items, func(b api.DataBackup) bool { return b.Kind == spec.DataSite })
	from := s.Repository()
	if i < 0 {
		return "", nil, fmt.Errorf("cannot restore site %s: %s has no backup of it; %s", s.File.Name, &from.Target,
			otherBackupAdvice)
	}
	dir = filepath.Join(dir, "saved")
	if err := reader.Export(ctx, from, all.Items[i].ID, dir, io.Discard); err != nil {
		return "", nil, fmt.Errorf("cannot read the backup of site %s: %w; %s", s.File.Name, err, otherBackupAdvice)
	}
	return filepath.Join(dir, "site.backup"), all, nil
}

const otherBackupAdvice = "to use an earlier time or another backup of the site, see docs/operate/backups.md#use-another-backup"

// Repository returns the repository of data that the kit names, or nil.
func (s *Site) Repository() *api.DataRepository {
	if s.kit == nil || s.kit.Backup.Data == nil {
		return nil
	}
	return &api.DataRepository{Target: *s.kit.Backup.Data.Target(), Password: s.kit.Password, AsOf: s.AsOf}
}

// ListBackups returns the backups of data at the target that the kit names.
func (s *Site) ListBackups(ctx context.Context, reader BackupReader) (*api.DataBackups, error) {
	from := s.Repository()
	if from == nil {
		return nil, fmt.Errorf("cannot find a backup of site %s: %s names no target of backups of data; %s",
			s.File.Name, s.path, otherBackupAdvice)
	}
	all, err := reader.List(ctx, from)
	if err != nil {
		return nil, fmt.Errorf("cannot read the backups of site %s: %w; %s", s.File.Name, err, otherBackupAdvice)
	}
	return all, nil
}

// SignedByAny reports whether one of the signers of a document is in a list of CAs.
func SignedByAny(signers, list []images.Digest) bool {
	return slices.ContainsFunc(signers, func(ca images.Digest) bool { return slices.Contains(list, ca) })
}

// ErrRetiredSigner refuses a backup that the user has not chosen. Whoever has the disk of a retired controller can sign
// one, and also has the credentials of the target.
func ErrRetiredSigner(b *backup.Backup) error {
	return fmt.Errorf("cannot trust the target's backup of %s: a retired controller has made it; %s",
		display.DateAndAge(b.Time), otherBackupAdvice)
}

// DescribeDataBackups returns the date of the newest backup of data.
func DescribeDataBackups(all *api.DataBackups) string {
	var newest time.Time
	for _, b := range all.Items {
		if b.Kind != spec.DataSite && b.Time.After(newest) {
			newest = b.Time
		}
	}
	text := display.DateAndAge(newest)
	if newest.IsZero() {
		text = "NONE. The target has no backup of a VM, a volume or other data."
	}
	if all.Incomplete != "" {
		text += "\nWarning: The target may have newer backups: " + cli.Printable(all.Incomplete)
	}
	return text
}

// DescribeHostKey announces the new SSH key of a machine that replaces a controller, or returns "" without SSH.
func DescribeHostKey(c *spec.Config, controller string) string {
	u, err := url.Parse(controller)
	if err != nil || len(c.AuthorizedKeys) == 0 {
		return ""
	}
	return "The machine has a new SSH host key. Remove the old one with ssh-keygen -R " + u.Hostname() + "\n"
}
