package spec

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// withAccount completes a parsed location.
func withAccount(t *BackupTarget) *BackupTarget {
	if t.S3 != nil {
		t.S3.Endpoint = "https://s3.example"
		t.S3.AccessKey = "key"
		t.S3.Password = "secret"
	} else if t.SMB != nil {
		t.SMB.Username = "roost"
		t.SMB.Password = "secret"
	}
	return t
}

var backupLocations = map[string]string{
	"s3://backups":                      "s3://backups/site s3://backups/data",
	"s3://backups/sites/harbour/":       "s3://backups/sites/harbour/site s3://backups/sites/harbour/data",
	"smb://nas/backups":                 "smb://nas/backups/site smb://nas/backups/data",
	"smb://[fd00::1]:4450/backups/a b":  "smb://[fd00::1]:4450/backups/a b/site smb://[fd00::1]:4450/backups/a b/data",
	"/var/lib/roost/control/nas/":       "/var/lib/roost/control/nas/site /var/lib/roost/control/nas/data",
	"smb://nas":                         "want s3://BUCKET",
	"//nas/backups":                     "want s3://BUCKET",
	"nfs://nas/backups":                 "want s3://BUCKET",
	"smb://nas/backups/../other":        "want a path in the share",
	"s3://Backups":                      "not the name of a bucket",
	"smb://roost:hidden@nas/backups":    "without a user name or password",
	"s3://key:hidden/hidden@backups/to": "without a user name or password",
}

func TestBackupLocations(t *testing.T) {
	for text, want := range backupLocations {
		section, err := ParseBackupLocation(text)
		if err == nil {
			section, err = (*BackupTarget)(nil).SectionAt(withAccount(section))
		}
		if err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden")) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		} else if err == nil && section.String()+" "+section.Data.Target().String() != want {
			t.Errorf("%s: got %s and %s, want %s", text, section, section.Data.Target(), want)
		}
	}
}

// FuzzBackupLocation checks that a valid section has two targets that are apart, and leads back to its location.
func FuzzBackupLocation(f *testing.F) {
	for text := range backupLocations {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		location, err := ParseBackupLocation(text)
		if err != nil {
			return
		}
		section, err := (*BackupTarget)(nil).SectionAt(withAccount(location))
		if site := (&SiteConfig{Schema: 1, Backup: section}); err != nil || site.Validate() != nil {
			return
		}
		own := section.String() + "/"
		data := section.Data.Target().String() + "/"
		if strings.HasPrefix(own, data) || strings.HasPrefix(data, own) {
			t.Errorf("%s and %s overlap", own, data)
		}
		if again, err := section.SectionAt(section.Location()); err != nil || !reflect.DeepEqual(again, section) {
			t.Errorf("the location of %s gives %v, %v", section, again, err)
		}
	})
}

func TestSectionAtKeepsSettings(t *testing.T) {
	var have BackupTarget
	if err := json.Unmarshal([]byte(`{"smb": {"server": "nas", "share": "b", "username": "roost", "password": "stored"},
		"data": {"directory": "/var/lib/roost/control/d", "at": "23:00", "exclude": ["bucket"]}}`), &have); err != nil {
		t.Fatal(err)
	}
	location := &BackupTarget{SMB: &SMBShare{Server: "nas", Share: "b", Username: "roost"}}
	got, err := have.SectionAt(location)
	if err != nil || got.Data.At != "23:00" || len(got.Data.Exclude) != 1 || got.Data.Directory != "" ||
		got.SMB.Password != "stored" || got.Data.SMB.Password != "stored" {
		t.Fatalf("got %+v, %v", got, err)
	}
	if places := have.Abandoned(got); len(places) != 2 || have.Location() != nil || got.Abandoned(got) != nil {
		t.Errorf("it abandons %v, and has the location %v", places, have.Location())
	}
	location.SMB.Server = "elsewhere"
	if _, err := have.SectionAt(location); err == nil {
		t.Error("the stored password is sent to another server")
	}
}

func TestDataAloneAsksForOwnTarget(t *testing.T) {
	site := &SiteConfig{Schema: 1, Backup: &BackupTarget{Data: &DataBackup{Directory: "/var/lib/roost/control/d"}}}
	if err := site.Validate(); err == nil || !strings.Contains(err.Error(), "own backups need a target too") {
		t.Errorf("got %v", err)
	}
	if problems := site.Problems(); len(problems) > 0 {
		t.Errorf("these would hide that error: %q", problems)
	}
}
