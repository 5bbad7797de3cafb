package config

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestBackupTarget gives a site a place for its backups. It is no host's, and its password stays with the site.
func TestBackupTarget(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}, "w": {}})
	bucket := spec.S3Bucket{Endpoint: "https://s3.example", Bucket: "sites", AccessKey: "key", Password: "hidden"}
	target := func() (out *spec.BackupTarget) {
		t.Helper()
		err := o.store.View(t.Context(), func(tx *store.Tx) error { out = o.BackupTarget(tx); return nil })
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	if target() != nil {
		t.Errorf("a new site sends its backups to %s", target())
	}
	shown, err := o.change(func(c *spec.SiteConfig) { c.Backup = &spec.BackupTarget{S3: &bucket} })
	if err != nil || shown.Backup == nil || shown.Backup.S3.Password != "" || target().S3.Password != "hidden" {
		t.Fatalf("shown %+v, %v", shown, err)
	}
	plan, err := o.PlanSite(t.Context(), shown)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range plan.Hosts {
		if len(h.Overrides) > 0 || len(h.Changes) > 0 {
			t.Errorf("host %s: %+v", h.Name, h)
		}
	}
	_, err = o.change(func(c *spec.SiteConfig) { c.Backup.S3.Prefix = "lab/" })
	if now := target().S3; err != nil || now.Prefix != "lab/" || now.Password != "hidden" {
		t.Errorf("a change without the password: %+v, %v", now, err)
	}
	for want, change := range map[string]func(*spec.BackupTarget){
		"want password":            func(b *spec.BackupTarget) { b.S3.Endpoint = "https://elsewhere.example" },
		"exactly one of directory": func(b *spec.BackupTarget) { b.Directory = "/mnt" },
		"not the name of a bucket": func(b *spec.BackupTarget) { b.S3.Bucket = "A/B" },
		"the endpoint of s3 is not": func(b *spec.BackupTarget) {
			b.S3.Endpoint = "s3.example"
			b.S3.Password = "x"
		},
		"want a prefix of letters": func(b *spec.BackupTarget) { b.S3.Prefix = "../" },
	} {
		_, err := o.change(func(c *spec.SiteConfig) { change(c.Backup) })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// TestBackupShare sets an SMB share. No revision and no plan shows its password.
func TestBackupShare(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	share := spec.SMBShare{Server: "nas.example", Share: "backups", Username: "roost", Password: "hidden"}
	first, err := o.change(func(c *spec.SiteConfig) { c.Backup = &spec.BackupTarget{SMB: &share} })
	if err != nil {
		t.Fatal(err)
	}
	second, err := o.change(func(c *spec.SiteConfig) { c.Backup.SMB.Path = "harbour" })
	if err != nil {
		t.Fatal(err)
	}
	earlier, err := o.ShowSite(t.Context(), first.Revision)
	plan, noPlan := o.PlanRestore(t.Context(), first.Revision)
	history, noHistory := o.History(t.Context())
	text, noText := json.Marshal([]any{first, second, earlier, plan, history})
	if err := errors.Join(err, noPlan, noHistory, noText); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "hidden") || strings.Contains(string(text), "directory") {
		t.Errorf("shown: %s", text)
	}
	err = o.store.View(t.Context(), func(tx *store.Tx) error {
		if stored := o.BackupTarget(tx).SMB; stored.Path != "harbour" || stored.Password != "hidden" {
			t.Errorf("stored: %+v", stored)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestUnusableBackupTarget refuses targets that cannot work. One that is stored does not block another change.
func TestUnusableBackupTarget(t *testing.T) {
	for want, target := range map[string]*spec.BackupTarget{
		"for a NAS, use smb": {Directory: "/mnt/nas"},
		"remove its empty": {S3: &spec.S3Bucket{
			Endpoint: "https://s3.example", Bucket: "sites", Prefix: "a//b/", AccessKey: "key", Password: "hidden",
		}},
	} {
		o := newTown(t, map[string]*spec.Config{"c": {}})
		_, err := o.change(func(c *spec.SiteConfig) { c.Backup = target })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", target, err)
		}
		_, err = o.store.Update(t.Context(), func(tx *store.Tx) error {
			stored := o.site(tx)
			stored.Config.Backup = target
			store.SiteRevisions().Put(tx, stored)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := o.change(func(c *spec.SiteConfig) { c.NTP = servers("10.0.0.1") }); err != nil {
			t.Errorf("with %s stored: %v", target, err)
		}
	}
}

// TestPlanAsksForBackups checks that a plan asks for a target once, when data is first left without backups.
func TestPlanAsksForBackups(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	next, err := o.change(func(*spec.SiteConfig) {})
	if err != nil {
		t.Fatal(err)
	}
	next.Kubernetes = &spec.Kubernetes{}
	plan, err := o.PlanSite(t.Context(), next)
	if err != nil || !strings.Contains(strings.Join(plan.Warnings, "\n"), "Kubernetes will have no backups") {
		t.Fatalf("got %+v, %v", plan, err)
	}
	saved := *next
	declined := *next
	more := *next
	saved.Backup = &spec.BackupTarget{Data: &spec.DataBackup{}}
	declined.Alarms = spec.Alarms{"data-backup-missing": {Off: "unneeded"}}
	more.Ceph = &spec.Ceph{}
	for name, c := range map[string]struct {
		have, next *spec.SiteConfig
		want       string
	}{
		"another change":      {next, next, ""},
		"with a target":       {&spec.SiteConfig{}, &saved, ""},
		"declined":            {&spec.SiteConfig{}, &declined, ""},
		"a further component": {next, &more, "The data of Ceph will"},
		"the target removed":  {&saved, next, "The data of Kubernetes will"},
	} {
		got := strings.Join(backupWarnings(c.have, c.next), "")
		if (got == "") != (c.want == "") || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
