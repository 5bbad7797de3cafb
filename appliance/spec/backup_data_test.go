package spec

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

func siteWithData(t *testing.T, data string) *SiteConfig {
	t.Helper()
	const own = `"s3": {"endpoint": "https://s3.example", "bucket": "backups", "prefix": "site/", "accessKey": "a",
		"password": "own-secret"}`
	site := &SiteConfig{Schema: 1}
	if err := json.Unmarshal([]byte(`{"backup": {`+own+`, "data": {`+data+`}}}`), site); err != nil {
		t.Fatal(err)
	}
	return site
}

func TestDataBackupValidation(t *testing.T) {
	const smb = `"smb": {"server": "nas", "share": "b", "username": "u"}, `
	const s3 = `"s3": {"endpoint": "https://s3.example/", "bucket": "backups", "accessKey": "a", "prefix": `
	for data, want := range map[string]string{
		smb + `"at": "23:30", "limit": "10Mbit", "exclude": ["vm/a*", "claim"]`: "",

		s3 + `"data"}`:              "",
		s3 + `"site/data"}`:         "lifecycle",
		s3 + `""}`:                  "lifecycle",
		``:                          "exactly one",
		`"directory": "/tmp"`:       "only write below",
		smb + `"at": "25:00"`:       "HH:MM",
		smb + `"limit": "fast"`:     "rate",
		smb + `"keep": {}`:          "positive",
		smb + `"exclude": ["web"]`:  "KIND/NAME",
		smb + `"exclude": ["vm/["]`: "KIND/NAME",
	} {
		if err := siteWithData(t, data).Validate(); (err == nil) != (want == "") ||
			err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", data, err, want)
		}
	}
	site := siteWithData(t, s3+`"data"}`)
	site.Backup.S3 = nil
	if site.Validate() == nil {
		t.Error("the section backup is valid without a target")
	}
}

func TestDataBackupPassword(t *testing.T) {
	stored := siteWithData(t, `"smb": {"server": "nas", "share": "b", "username": "u", "password": "data-secret"}`)
	if text, _ := json.Marshal(stored.Public()); strings.Contains(string(text), "secret") {
		t.Errorf("shown: %s", text)
	}
	kept, err := stored.Public().KeepPasswords(stored)
	if err != nil || kept.DataBackup().SMB.Password != "data-secret" || kept.Validate() != nil {
		t.Fatalf("%+v, %v", kept, err)
	}
	moved := stored.Public()
	moved.DataBackup().SMB.Server = "elsewhere"
	if _, err := moved.KeepPasswords(stored); err == nil {
		t.Error("the password would go to another server")
	}
}

func TestLastStart(t *testing.T) {
	for now, want := range map[string]string{
		"2026-03-01T02:00:00+01:00": "2026-03-01T02:00:00+01:00",
		"2026-03-01T01:59:00+01:00": "2026-02-28T02:00:00+01:00",
	} {
		at, _ := time.Parse(time.RFC3339, now)
		if got := new(DataBackup).LastStart(at).Format(time.RFC3339); got != want {
			t.Errorf("at %s: got %s, want %s", now, got, want)
		}
	}
}
