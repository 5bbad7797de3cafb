package site

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup/kit"
	"roost/appliance/backup/provenance"
	"roost/appliance/backup/smb/smbtest"
	"roost/appliance/command"
	"roost/appliance/trust"
	"roost/test/scenario"
)

// settingUp is a site with a release that has backupd, and a Samba server.
type settingUp struct {
	*refusing
	location string // of the site on the share
	share    string // its directory
	account  []string
	kitFile  string
}

func newSettingUp(t *testing.T) *settingUp {
	share, dir := smbtest.Serve(t)
	programs := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-o", programs, "./testdata/backupd")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	l := newLab(t)
	l.allow = func(netip.Addr) error { return nil }
	s := &settingUp{refusing: startRefusing(t, l), location: "smb://" + share.Server + "/backups/lab", share: dir}
	s.account = []string{"--username", share.Username, "--password-file", s.write("password", share.Password+"\n")}
	s.kitFile = filepath.Join(s.dir, "lab.kit")
	s.saveContext()
	return s
}

func (s *settingUp) write(name, text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// backup runs roost backup. It must fail with a text, or succeed if that is empty.
func (s *settingUp) backup(want string, args ...string) {
	s.t.Helper()
	out, err := s.run(command.Backup(nil), args...)
	s.t.Logf("$ roost backup %s\n%s%v", strings.Join(args, " "), out, err)
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		s.t.Fatalf("got %v, want %q", err, want)
	}
}

func (s *settingUp) setUp(want, location string, flags ...string) {
	s.t.Helper()
	s.backup(want, slices.Concat([]string{"setup", location, "--kit", s.kitFile}, s.account, flags)...)
}

// checkKit checks that the kit describes the site, and has the password that the site has signed in a repository.
func (s *settingUp) checkKit(file, repository string) {
	s.t.Helper()
	key, keyErr := trust.ParseRootKey(s.secrets.RootKey)
	text, err := os.ReadFile(file)
	if err != nil || keyErr != nil {
		s.t.Fatal(err, keyErr)
	}
	k, err := kit.Open(text, key)
	if err != nil {
		s.t.Fatal(err)
	}
	text, err = k.Site.Encode()
	if err == nil {
		_, err = trust.ParseSite(text)
	}
	if err != nil || k.Site.Controller != s.file.Controller || !slices.Equal(k.Site.Operators, s.file.Operators) ||
		k.Site.First.MAC != mac(0) || k.Backup.Data.SMB.Path != repository || k.Backup.Data.SMB.Password == "" {
		s.t.Errorf("%v: the kit has %+v, and\n%s", err, k.Backup.Data.SMB, text)
	}
	var blob struct{ Owner struct{ Signature []byte } }
	text, err = os.ReadFile(filepath.Join(s.share, repository, "roost.owner.f"))
	if err == nil {
		err = json.Unmarshal(text, &blob)
	}
	if err == nil {
		_, err = provenance.Verify(blob.Owner.Signature, k.Password, &key.PublicKey)
	}
	if err != nil {
		s.t.Errorf("the repository does not have the kit's password, signed: %v", err)
	}
}

func (s *settingUp) hasKitAlarm() bool {
	s.t.Helper()
	s.after(0)
	alarms, _, err := s.admin.Alarms(s.ctx, true)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, a := range alarms {
		if a.Kind == "recovery-kit-outdated" && a.State != api.Cleared {
			scenario.SawAlarm(s.t, a.Kind)
			return true
		}
	}
	return false
}

// TestBackupSetup makes the mistakes of a first setup, moves the backups, and returns to the first location.
func TestBackupSetup(t *testing.T) {
	s := newSettingUp(t)
	s.backup("no target for its backups", "kit", s.kitFile)
	s.setUp("cannot log in", s.location, "--password-file", s.write("wrong", "hidden-word"))
	s.setUp("permission to create a directory", strings.Replace(s.location, "backups", "archive", 1))
	rootKey := s.write("root.key", string(s.secrets.RootKey))
	s.setUp("is not a recovery kit", s.location, "--kit", rootKey)
	if err := os.CopyFS(filepath.Join(s.share, "lab/used/data"), os.DirFS("../script")); err != nil {
		t.Fatal(err)
	}
	s.setUp("no backups of this site", s.location+"/used")
	if config, err := s.admin.SiteConfig(s.ctx, 0); err != nil || config.Backup != nil {
		t.Fatalf("a refused setup has stored %+v, %v", config, err)
	}
	if text, _ := os.ReadFile(rootKey); !bytes.Equal(text, s.secrets.RootKey) {
		t.Fatal("the root key was overwritten")
	}

	s.setUp("", s.location)
	s.backup("", "run")
	s.checkKit(s.kitFile, "lab/data")
	s.succeeds("site config set backup.data.at=23:00")
	s.succeeds("site status", "Recovery kit: up to date")
	s.setUp("", s.location) // as for a new password

	s.setUp("add --yes", s.location+"/second")
	location := api.BackupSetup{}
	if config, err := s.admin.SiteConfig(s.ctx, 0); err == nil {
		location.Location = *config.Backup.Location()
		location.Location.SMB.Path = "lab/second"
	}
	if _, err := s.admin.SetUpBackups(s.ctx, location); !api.Conflict.In(err) {
		t.Fatalf("the site abandons its targets without a confirmation: %v", err)
	}

	s.succeeds("site config set backup.data.smb.path=lab/second/data --yes")
	s.succeeds("site status", "kit is outdated")
	if !s.hasKitAlarm() {
		t.Fatal("the outdated kit raises no alarm")
	}
	s.backup("", "run")
	s.backup("", "kit", s.kitFile)
	s.checkKit(s.kitFile, "lab/second/data")
	former, _ := filepath.Glob(filepath.Join(s.dir, "lab-*.kit"))
	if len(former) != 1 || s.hasKitAlarm() {
		t.Fatalf("the former kits are %v, or the alarm remains", former)
	}
	s.checkKit(former[0], "lab/data")

	s.setUp("", s.location, "--yes", "--kit", former[0])
	s.succeeds("site config", "23:00")
	if out, _ := s.roost("audit"); strings.Contains(out, "hidden-word") || !strings.Contains(out, "recovery kit") {
		t.Errorf("the audit log is\n%s", out)
	}
}
