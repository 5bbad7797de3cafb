//go:build linux

// Package recoverytest provides the recovery kit, the root key and the backups of a lost site, for tests.
package recoverytest

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/backup/kit"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

// SavedSite is a target whose backups of the site have one content.
type SavedSite struct {
	Items   []api.DataBackup
	Content []byte
	Err     error
}

func (s SavedSite) Password(context.Context, *api.DataRepository, *ecdsa.PrivateKey) (string, error) {
	return "", errors.ErrUnsupported
}

func (s SavedSite) Signature(context.Context, *api.DataRepository) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

func (s SavedSite) List(context.Context, *api.DataRepository) (*api.DataBackups, error) {
	return &api.DataBackups{Items: s.Items}, s.Err
}

func (s SavedSite) Export(_ context.Context, _ *api.DataRepository, _, dir string, _ io.Writer) error {
	return errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "site.backup"), s.Content, 0o600))
}

// Safe is a directory with the recovery kit and the root key of a site.
type Safe struct {
	T             *testing.T
	Kit, Key      string // paths
	Root, Retired *trust.Authority
}

// NewSafe creates a site named shop with one retired controller, and gives the user an empty directory of contexts.
func NewSafe(t *testing.T) *Safe {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	dir := t.TempDir()
	s := &Safe{T: t, Kit: filepath.Join(dir, "shop.kit"), Key: filepath.Join(dir, "root.key")}
	file := trust.SiteFile{
		Name: "shop", Controller: "https://10.77.0.2:7443", First: trust.Selector{Address: "10.77.0.2/24"},
		Config: spec.Config{Schema: 1, Hostname: "controller-0"},
	}
	secrets, err := trust.NewSite(&file, "admin", time.Now())
	s.Check(err)
	key, err := trust.ParseKey(secrets.RootKey)
	s.Check(err)
	s.Root, err = trust.OpenAuthority([]byte(file.Root), key)
	s.Check(err)
	oldKey, err := certificate.NewKey()
	s.Check(err)
	chain, err := s.Root.Intermediate(oldKey.Public(), "old", time.Now())
	s.Check(err)
	s.Retired, err = trust.OpenAuthority([]byte(chain+file.Root), oldKey)
	s.Check(err)
	sealed, err := kit.Kit{
		Site: file, Retired: []images.Digest{s.Retired.Fingerprint()}, Password: "secret",
		Backup: spec.BackupTarget{Directory: "/nas/site", Data: &spec.DataBackup{Directory: "/nas/data"}},
	}.Seal(s.Root)
	s.Check(errors.Join(err, os.WriteFile(s.Kit, sealed, 0o600), os.WriteFile(s.Key, secrets.RootKey, 0o600)))
	return s
}

// Check ends the test after an error.
func (s *Safe) Check(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

// BackupBy returns the backup that the first run of the backups of data saves: none has completed by then.
func (s *Safe) BackupBy(ca *trust.Authority) []byte {
	var out bytes.Buffer
	m := &backup.Manifest{Time: time.Now(), Controllers: []string{"https://10.77.0.2:7443"}}
	m.Origin, _ = json.Marshal(backup.Origin{
		Hosts: 1, Config: &spec.Config{}, Release: &api.Release{}, Data: &api.DataBackupSummary{},
	})
	s.Check(backup.Write(&out, m, ca, nil, func(io.Writer, *backup.Manifest) error { return nil }))
	return out.Bytes()
}

// WantError fails the test unless an error contains a text.
func (s *Safe) WantError(err error, want string) {
	s.T.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		s.T.Errorf("got %v, want %q", err, want)
	}
}
