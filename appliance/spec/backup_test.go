package spec

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestShareValidation(t *testing.T) {
	for _, c := range []struct {
		change func(*SMBShare)
		want   string // the address, or a part of the error
	}{
		{func(*SMBShare) {}, "nas.example:445"},
		{func(s *SMBShare) {
			s.Server = "10.0.0.9:4450"
			s.Share = "data$"
			s.Path = "edge sites/a"
		}, "10.0.0.9:4450"},
		{func(s *SMBShare) { s.Server = "fd00::9" }, "[fd00::9]:445"},
		{func(s *SMBShare) { s.Server = "[fd00::9]:4450" }, "[fd00::9]:4450"},
		{func(s *SMBShare) { s.Server = "" }, "not HOST[:PORT]"},
		{func(s *SMBShare) { s.Server = `\\nas\backups` }, "not HOST[:PORT]"},
		{func(s *SMBShare) { s.Server = "smb://roost:hunter2@nas" }, "not HOST[:PORT]"},
		{func(s *SMBShare) { s.Server = "nas:70000" }, "not HOST[:PORT]"},
		{func(s *SMBShare) { s.Share = "backups/sites" }, "belongs in path"},
		{func(s *SMBShare) { s.Path = "../other" }, "want a path in the share"},
		{func(s *SMBShare) { s.Path = `sites\a` }, "want a path in the share"},
		{func(s *SMBShare) { s.Username = "" }, "want username and password"},
		{func(s *SMBShare) { s.Username = `OFFICE\roost` }, "belongs in domain"},
	} {
		share := SMBShare{Server: "nas.example", Share: "backups", Username: "roost", Password: "hunter2"}
		c.change(&share)
		got := share.Address()
		if err := (&BackupTarget{SMB: &share}).validate(); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) || strings.Contains(got, "hunter2") {
			t.Errorf("%+v: got %q, want %q", share, got, c.want)
		}
	}
}

// TestStoredShare follows a share through the store and a client.
func TestStoredShare(t *testing.T) {
	share := SMBShare{Server: "nas.example", Share: "backups", Username: "roost", Password: "hunter2"}
	stored, err := (&BackupTarget{SMB: &share}).keepPassword(nil)
	if err != nil || stored.validate() != nil || stored.problems() != nil {
		t.Fatalf("%+v, %v", stored, err)
	}
	shown := stored.public()
	text, err := json.Marshal(shown)
	if want := `{"smb":{"server":"nas.example","share":"backups","username":"roost"}}`; string(text) != want {
		t.Errorf("shown as %s, %v", text, err)
	}
	if kept, err := shown.keepPassword(stored); err != nil || *kept.SMB != share || kept.Directory != smbPlaceholder {
		t.Errorf("%+v becomes %+v, %v", shown, kept, err)
	}
	shown.SMB.Server = "elsewhere.example"
	if kept, err := shown.keepPassword(stored); err == nil {
		t.Errorf("the password goes to another server: %+v", kept.SMB)
	}
}

// TestUnchangedShare writes back what a site shows. That is no change, so it needs no admin.
func TestUnchangedShare(t *testing.T) {
	const share = `"smb": {"server": "nas", "share": "b", "username": "u", "password": "p"}`
	for _, stored := range []string{`"directory": "/smb-needs-a-later-release", ` + share, share} {
		have := &SiteConfig{}
		if err := json.Unmarshal([]byte(`{"backup": {`+stored+`}}`), have); err != nil {
			t.Fatal(err)
		}
		next, err := have.Public().KeepPasswords(have)
		if err != nil || have.AdminOnly(next) != "" || next.Backup.Directory != have.Backup.Directory {
			t.Errorf("%s becomes %+v, %v", stored, next, err)
		}
	}
}
