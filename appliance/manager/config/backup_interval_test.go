package config

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/store"
)

func TestPlanOfBackupIntervals(t *testing.T) {
	items := []store.DataItem{
		{Name: "claim/shop/db", Key: "claim/1", Coarse: 20e9},
		{Name: "claim/shop/cache", Key: "claim/2", Untracked: "it is a local volume"},
		{Name: "vm/new", Key: "vm/3"},
	}
	site := func(every map[string]string) *spec.SiteConfig {
		c := &spec.SiteConfig{Backup: &spec.BackupTarget{Data: &spec.DataBackup{Every: every}}}
		c.Ceph = &spec.Ceph{}
		return c
	}
	for want, every := range map[string]map[string]string{
		"for claim/shop/cache: it is a local volume": {"claim/shop": "5m"},
		"<nil> [The next backup sends all data of claim/shop/db once more, in smaller chunks: up to 20": {
			"claim/shop": "5m", "claim/shop/cache": "24h",
		},
		"<nil> []":                 {"claim/shop/db": "2h", "vm": "5m"},
		"<nil> [vm/nwe in backup.": {"vm/nwe": "5m"},
	} {
		err := checkBackupIntervals(items, site(nil), site(every))
		if got := fmt.Sprintln(err, backupChangeWarnings(items, site(nil), site(every))); !strings.Contains(got, want) {
			t.Errorf("%v: got %s, want %s", every, got, want)
		}
		if err := checkBackupIntervals(items, site(every), site(every)); err != nil {
			t.Errorf("an unchanged setting blocks other changes: %v", err)
		}
	}
	local := site(map[string]string{"vm": "5m"})
	local.Ceph = nil
	if err := checkBackupIntervals(nil, site(nil), local); err == nil {
		t.Error("a site without Ceph accepts an interval")
	}
}
