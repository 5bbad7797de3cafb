package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/backup/kit"
	"roost/appliance/client"
	"roost/appliance/command/display"
	"roost/appliance/command/ledger"
	"roost/appliance/command/rootkey"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

// savedSite is a target whose backups of the site have one content.
type savedSite struct {
	BackupReader
	items   []api.DataBackup
	content []byte
	err     error
}

func (s savedSite) List(context.Context, *spec.BackupTarget, string) (*api.DataBackups, error) {
	return &api.DataBackups{Items: s.items}, s.err
}

func (s savedSite) Export(_ context.Context, _ *api.DataRepository, _, dir string, _ io.Writer) error {
	return errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "site.backup"), s.content, 0o600))
}

// safe is a directory with the recovery kit and the root key of a site.
type safe struct {
	t             *testing.T
	kit, key      string // paths
	root, retired *trust.Authority
}

func newSafe(t *testing.T) *safe {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	dir := t.TempDir()
	s := &safe{t: t, kit: filepath.Join(dir, "shop.kit"), key: filepath.Join(dir, "root.key")}
	file := trust.SiteFile{
		Name: "shop", Controller: "https://10.77.0.2:7443", First: trust.Selector{Address: "10.77.0.2/24"},
		Config: spec.Config{Schema: 1, Hostname: "controller-0"},
	}
	secrets, err := trust.NewSite(&file, "admin", time.Now())
	s.check(err)
	key, err := trust.ParseKey(secrets.RootKey)
	s.check(err)
	s.root, err = trust.OpenAuthority([]byte(file.Root), key)
	s.check(err)
	oldKey, err := certificate.NewKey()
	s.check(err)
	chain, err := s.root.Intermediate(oldKey.Public(), "old", time.Now())
	s.check(err)
	s.retired, err = trust.OpenAuthority([]byte(chain+file.Root), oldKey)
	s.check(err)
	sealed, err := kit.Kit{
		Site: file, Retired: []images.Digest{s.retired.Fingerprint()}, Password: "secret",
		Backup: spec.BackupTarget{Directory: "/nas/site", Data: &spec.DataBackup{Directory: "/nas/data"}},
	}.Seal(s.root)
	s.check(errors.Join(err, os.WriteFile(s.kit, sealed, 0o600), os.WriteFile(s.key, secrets.RootKey, 0o600)))
	return s
}

func (s *safe) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// backupBy returns the backup that the first run of the backups of data saves: none has completed by then.
func (s *safe) backupBy(ca *trust.Authority) []byte {
	var out bytes.Buffer
	m := &backup.Manifest{Time: time.Now(), Controllers: []string{"https://10.77.0.2:7443"}}
	m.Origin, _ = json.Marshal(backup.Origin{
		Hosts: 1, Config: &spec.Config{}, Release: &api.Release{}, Data: &api.DataBackupSummary{},
	})
	s.check(backup.Write(&out, m, ca, nil, func(io.Writer, *backup.Manifest) error { return nil }))
	return out.Bytes()
}

func TestBackupFromKit(t *testing.T) {
	s := newSafe(t)
	saved := time.Now().Add(-3 * time.Hour)
	items := []api.DataBackup{{Kind: spec.DataSite, Time: time.Now()}, {Kind: spec.DataVM, Time: saved}}
	for want, target := range map[string]savedSite{
		"Data backup  " + display.DateAndAge(saved): {items: items, content: s.backupBy(s.root)},
		"Data backup  NONE":                         {items: items[:1], content: s.backupBy(s.root)},
		"a retired controller":                      {items: items, content: s.backupBy(s.retired)},
		"has no backup of it":                       {items: items[1:]},
		"connection refused":                        {err: errors.New("connection refused")},
		"not a site backup":                         {items: items, content: []byte("foreign")},
	} {
		lost, err := openLostSite(&cobra.Command{}, s.kit, "")
		s.check(err)
		r := &replacement{reader: target, lost: lost, rootKey: lost.key, grants: &ledger.Grants{}}
		r.Root = lost.root
		content, err := r.readBackup(t.Context())
		if err == nil {
			err = r.openBackup(content)
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = r.describeBackup()
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWrongKit(t *testing.T) {
	s, other := newSafe(t), newSafe(t)
	text, err := os.ReadFile(s.kit)
	s.check(err)
	truncated, foreign := filepath.Join(filepath.Dir(s.kit), "cut"), filepath.Join(filepath.Dir(s.kit), "a.kit")
	alone := filepath.Join(t.TempDir(), "shop.kit")
	s.check(errors.Join(os.WriteFile(truncated, text[:len(text)/2], 0o600), os.WriteFile(foreign, []byte("a"), 0o600),
		os.WriteFile(alone, text, 0o600)))
	for want, args := range map[string][2]string{
		"this is another key":     {s.kit, other.key},
		"it is damaged":           {truncated},
		"not a recovery kit":      {foreign},
		"name it with --root-key": {alone},
	} {
		_, err := openLostSite(&cobra.Command{}, args[0], args[1])
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// TestContextOfNamesake refuses a restore that would have to overwrite the only access to another site.
func TestContextOfNamesake(t *testing.T) {
	other, s := newSafe(t), newSafe(t)
	if own, err := rootkey.Context(&cobra.Command{}, "", s.key); err != nil || own.Root != s.root.RootPEM() {
		t.Errorf("the root key does not find its site in the kit: %v", err)
	}
	path, err := client.ContextPath("shop")
	s.check(errors.Join(err, (&client.Context{Site: "shop", Root: other.root.RootPEM()}).Save(path)))
	r := &replacement{command: &cobra.Command{}}
	if err := r.directly(s.kit, ""); err == nil || !strings.Contains(err.Error(), "move that file away") {
		t.Errorf("got %v", err)
	}
}
