package command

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
	"roost/appliance/api/certificate"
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

// lostSite is what this computer has of a site that is to be restored: its root key, and its recovery kit or its
// site file.
type lostSite struct {
	file *trust.SiteFile
	kit  *kit.Kit // nil with a site file
	path string   // of the kit or the site file, as the user has given it
	dir  string   // directory of that file

	root    *trust.Authority
	key     *ecdsa.PrivateKey
	keyText []byte
	keyFile string

	own   *client.Context // the user's context for the site; may be nil
	users userDirs        // where to look for retired controllers, and for a login to a hub
}

// openLostSite reads a recovery kit, a site file or its directory. The root key is next to it, unless keyFile is set.
func openLostSite(c *cobra.Command, path, keyFile string) (s *lostSite, err error) {
	s = &lostSite{path: path, dir: filepath.Dir(path), users: ownDirs()}
	sealed := kit.ReadFile(path)
	if sealed == nil && kit.IsFile(path) {
		_, err := os.Stat(path)
		return nil, fmt.Errorf("cannot read the recovery kit %s: %w", path, cmp.Or(err, kit.ErrNotKit))
	}
	if sealed == nil {
		if s.file, s.dir, err = configfile.ReadSite(c, path); err != nil {
			return nil, err
		}
	}
	s.keyFile = cmp.Or(keyFile, filepath.Join(s.dir, "root.key"))
	if s.key, s.keyText, err = rootkey.Read(c, s.keyFile); errors.Is(err, os.ErrNotExist) && keyFile == "" {
		return nil, fmt.Errorf("%w; name it with --root-key", err)
	} else if err != nil {
		return nil, err
	}
	if sealed != nil {
		if s.kit, err = kit.Open(sealed, s.key); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		s.file = &s.kit.Site
	}
	if s.root, err = trust.OpenAuthority([]byte(s.file.Root), s.key); err != nil {
		return nil, fmt.Errorf("cannot use %s for site %s: it is not this site's root key", s.keyFile, s.file.Name)
	}
	if own, _, err := client.Load(s.file.Name); err == nil && own.Root == s.file.Root {
		s.own = own
	}
	return s, nil
}

// readGrants returns this computer's record of the site's grants. The directory of a kit may be read-only, or have the
// kits of other sites, so its record is where that of a fleet's site is.
func (s *lostSite) readGrants() (*ledger.Grants, error) {
	if s.kit == nil {
		return ledger.ReadGrants(s.dir, s.file.Root)
	}
	dir, err := ledger.Dir()
	if err != nil {
		return nil, err
	}
	return ledger.ReadGrants(filepath.Join(dir, images.DigestOf(s.root.Root().Raw).Hex()), s.file.Root)
}

// retired returns the CAs of the controllers that are known to have left the site.
func (s *lostSite) retired() []images.Digest {
	list := s.users.retired(&s.key.PublicKey)
	if s.kit != nil {
		list = ledger.SortedDigests(list, s.kit.Retired)
	}
	return list
}

// context returns a context that is not stored: with the user's credentials, or with the root key if there are none.
func (s *lostSite) context() *client.Context {
	if s.own == nil {
		return s.rootContext()
	}
	next := s.rootContext()
	next.Certificate, next.Key = s.own.Certificate, s.own.Key
	return next
}

func (s *lostSite) rootContext() *client.Context {
	next := &client.Context{
		Site: s.file.Name, URL: s.file.Controller, Controllers: []string{s.file.Controller}, Retired: s.retired(),
		Root: s.file.Root, Certificate: s.file.Root, Key: string(s.keyText),
	}
	if s.own != nil {
		next.URL = s.own.URL
		next.Controllers = slices.Concat([]string{s.own.URL}, s.own.Controllers, next.Controllers)
	}
	return next
}

// fetchBackup writes the site's backup from the last run of its backups of data to a temporary directory, and returns
// its path with all backups at the target. A newer one may exist elsewhere, but only this one fits the saved data.
func (s *lostSite) fetchBackup(ctx context.Context, reader BackupReader, dir string) (string, *api.DataBackups, error) {
	all, err := s.listBackups(ctx, reader)
	if err != nil {
		return "", nil, err
	}
	i := slices.IndexFunc(all.Items, func(b api.DataBackup) bool { return b.Kind == spec.DataSite })
	from := s.repository()
	if i < 0 {
		return "", nil, fmt.Errorf("cannot restore site %s: %s has no backup of it; %s", s.file.Name, &from.Target,
			otherBackupAdvice)
	}
	dir = filepath.Join(dir, "saved")
	if err := reader.Export(ctx, from, all.Items[i].ID, dir, io.Discard); err != nil {
		return "", nil, fmt.Errorf("cannot read the backup of site %s: %w; %s", s.file.Name, err, otherBackupAdvice)
	}
	return filepath.Join(dir, "site.backup"), all, nil
}

const otherBackupAdvice = "to use another backup of the site, see docs/operate/data-restore.md#use-another-backup"

// repository returns the repository of data that the kit names, or nil.
func (s *lostSite) repository() *api.DataRepository {
	if s.kit == nil || s.kit.Backup.Data == nil {
		return nil
	}
	return &api.DataRepository{Target: *s.kit.Backup.Data.Target(), Password: s.kit.Password}
}

// listBackups returns the backups of data at the target that the kit names.
func (s *lostSite) listBackups(ctx context.Context, reader BackupReader) (*api.DataBackups, error) {
	from := s.repository()
	if from == nil {
		return nil, fmt.Errorf("cannot find a backup of site %s: %s names no target of backups of data; %s",
			s.file.Name, s.path, otherBackupAdvice)
	}
	all, err := reader.List(ctx, &from.Target, from.Password)
	if err != nil {
		return nil, fmt.Errorf("cannot read the backups of site %s: %w; %s", s.file.Name, err, otherBackupAdvice)
	}
	return all, nil
}

// signedByAny reports whether one of the signers of a document is in a list of CAs.
func signedByAny(signers, list []images.Digest) bool {
	return slices.ContainsFunc(signers, func(ca images.Digest) bool { return slices.Contains(list, ca) })
}

// errRetiredSigner refuses a backup that the user has not chosen. Whoever has the disk of a retired controller can sign
// one, and also has the credentials of the target.
func errRetiredSigner(b *backup.Backup) error {
	return fmt.Errorf("cannot trust the target's backup of %s: a retired controller has made it; %s",
		display.DateAndAge(b.Time), otherBackupAdvice)
}

// contextPath returns the file for the user's context. It fails if that belongs to another site of the same name.
func (s *lostSite) contextPath() (string, error) {
	path, err := client.ContextPath(s.file.Name)
	if err == nil && s.own == nil && !missing(path) {
		return "", fmt.Errorf("cannot restore site %s: %s is not a context for it; move that file away",
			s.file.Name, path)
	}
	return path, err
}

// admit makes the user an admin of the restored site with the root key, and saves their context. It does nothing if the
// site accepts the context that they have. locate sets the addresses and the retired CAs of a context.
func (s *lostSite) admit(ctx context.Context, w io.Writer, locate func(*client.Context) *client.Context) error {
	next := locate(s.context())
	if s.own != nil {
		if err := trySite(ctx, next); !api.Denied.In(err) {
			return err
		}
	} else {
		key, err := certificate.NewKey()
		if err != nil {
			return err
		}
		text, err := trust.EncodeKey(key)
		if err != nil {
			return err
		}
		next.Key = string(text)
	}
	path, err := s.contextPath()
	if err != nil {
		return err
	}
	name := "recovery-" + time.Now().UTC().Format("20060102-150405")
	if next.Certificate, err = addAdmin(ctx, locate(s.rootContext()), name, next); err != nil {
		return fmt.Errorf("cannot add an admin with the root key: %w", err)
	}
	if err := next.Save(path); err != nil {
		return err
	}
	s.own = next
	fmt.Fprintf(w, "The site had no operator for this computer. You are now its admin %s, with the context %s.\n", name,
		path)
	return nil
}

// trySite returns nil if a site lists its hosts for a context.
func trySite(ctx context.Context, own *client.Context) error {
	site, err := own.Client()
	if err != nil {
		return err
	}
	defer site.Close()
	_, _, err = site.Hosts(ctx)
	return err
}

// addAdmin makes the key of a context an admin's, and returns its certificate.
func addAdmin(ctx context.Context, as *client.Context, name string, theirs *client.Context) (string, error) {
	text, err := theirs.PrivateKey()
	if err != nil {
		return "", err
	}
	key, err := trust.ParseKey(text)
	if err != nil {
		return "", err
	}
	site, err := as.Client()
	if err != nil {
		return "", err
	}
	defer site.Close()
	o, err := site.SetOperator(ctx, api.Operator{
		Fingerprint: trust.Fingerprint(key.Public()), Name: name, Role: "admin", Key: trust.ShowKey(&key.PublicKey),
	})
	if err != nil {
		return "", err
	}
	return o.Certificate, nil
}

// describeDataBackups returns the date of the newest backup of data.
func describeDataBackups(all *api.DataBackups) string {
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

// describeHostKey announces the new SSH key of a machine that replaces a controller, or returns "" without SSH.
func describeHostKey(c *spec.Config, controller string) string {
	u, err := url.Parse(controller)
	if err != nil || len(c.AuthorizedKeys) == 0 {
		return ""
	}
	return "The machine has a new SSH host key. Remove the old one with ssh-keygen -R " + u.Hostname() + "\n"
}
