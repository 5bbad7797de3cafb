package fault

import (
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/test/scenario"
)

const missingDataBackup = "data-backup-missing"

func TestDataWithoutBackups(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*spec.SiteConfig)
		want   string
	}{
		"no component": {func(*spec.SiteConfig) {}, ""},
		"no volume":    {func(s *spec.SiteConfig) { s.Services = map[string]spec.Service{"a": {}} }, ""},
		"volume": {
			func(s *spec.SiteConfig) { s.Services = map[string]spec.Service{"a": {Volume: "1GiB"}} }, "service groups",
		},
		"pods": {func(s *spec.SiteConfig) { s.Kubernetes = &spec.Kubernetes{} }, "Kubernetes"},
		"VMs": {func(s *spec.SiteConfig) {
			s.OpenStack = &spec.OpenStack{}
			s.Ceph = &spec.Ceph{}
		}, "OpenStack, Ceph"},
		"the site's own target": {func(s *spec.SiteConfig) {
			s.Ceph = &spec.Ceph{}
			s.Backup = &spec.BackupTarget{Directory: "/a"}
		}, "Ceph"},
		"a target": {func(s *spec.SiteConfig) {
			s.Ceph = &spec.Ceph{}
			s.Backup = &spec.BackupTarget{Data: &spec.DataBackup{Directory: "/a"}}
		}, ""},
	} {
		facts := &Facts{config: &spec.SiteConfig{}}
		got := ""
		c.change(facts.config)
		for _, condition := range facts.Conditions()[Scope{fromRecords, "site"}] {
			if condition.Kind == missingDataBackup {
				got = condition.Text
				scenario.SawAlarm(t, condition.Kind)
			}
		}
		if (got == "") != (c.want == "") || got != "" && !strings.HasSuffix(got, "of "+c.want+" has no backups") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestDirectoriesWithoutBackups(t *testing.T) {
	h := &api.Host{ID: "a", Name: "a"}
	h.Supports = []string{api.DirectoryFeature + "/var/lib/till"}
	facts := &Facts{config: &spec.SiteConfig{}, Hosts: []*api.Host{h}}
	got := facts.Conditions()[Scope{fromRecords, "site"}]
	if !slices.ContainsFunc(got, func(c api.Condition) bool { return c.Kind == missingDataBackup }) {
		t.Errorf("got %+v", got)
	}
}

// TestMissingDataBackupIsHarmless checks that the alarm comes on the first day, stops no update, and can be disabled.
func TestMissingDataBackupIsHarmless(t *testing.T) {
	const day = 24 * time.Hour
	pending := &api.Alarm{Condition: NewCondition(missingDataBackup, "site", nil, "text"), State: api.Pending}
	after := func(age time.Duration, overrides spec.Alarms) *api.Alarm {
		kind, _ := catalogue.Of(overrides, missingDataBackup)
		next, _ := advance(pending, kind, age, start)
		return next
	}
	if a := after(10*time.Minute, nil); a.State != api.Pending {
		t.Errorf("while the site is being set up, it is %s", a.State)
	}
	if a := after(time.Hour, nil); a.State != api.Active || a.Holds != "" || a.Severity.Rank() >= api.Major.Rank() {
		t.Errorf("after an hour it is %+v; a major alarm fails a campaign", a)
	}
	if a := after(1000*day, spec.Alarms{missingDataBackup: {Off: "unneeded"}}); a.State != api.Pending {
		t.Errorf("although disabled, it is %s", a.State)
	}
}
