package hub_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/archive"
	"roost/appliance/hub/database"
)

// advanceToBackup moves the hub's clock ahead, and waits for the backup that is then due.
func (f *fixture) advanceToBackup(d time.Duration) []api.FleetBackup {
	f.t.Helper()
	due := f.config.Now().Add(d - time.Second)
	f.ahead.Add(int64(d))
	return await(f.t, "backup", func() ([]api.FleetBackup, bool) {
		all := get[api.HubPage[api.FleetBackup]](f, "/v1/backups").Items
		return all, len(all) > 0 && all[0].Time.After(due)
	})
}

// TestScheduledBackups restores a daily backup, lets old ones expire, and blocks the next for two days.
func TestScheduledBackups(t *testing.T) {
	const day = 24 * time.Hour
	f := newFixture(t, "")
	dir := filepath.Join(f.config.Dir, "backups/hub")
	for age := range 60 {
		write(t, dir+"/"+time.Now().UTC().AddDate(0, 0, -1-age).Format("hub-20060102T150405Z.backup"), "old")
	}
	write(t, dir+"/by-hand.backup", "kept")
	f.start()
	f.logIn()
	f.site("shop", "shops")
	kept := f.advanceToBackup(11 * time.Minute)
	if files := must(os.ReadDir(dir)); len(kept) != 7+4 || len(files) != len(kept)+1 {
		t.Errorf("it lists %v, and has %v", kept, files)
	}
	f.roost("hub backups", kept[0].Name)
	f.roost("fleet status", "hub backup")
	f.signIn(f.admin).open("GET", "/", 200, "backed itself up")
	f.roost("! hub backups --backup by-hand.backup --file x", "cannot find backup")
	f.roost("hub backups --file hub.backup")
	if err := f.person("bob", "operator").Do(t.Context(), http.MethodGet, "/v1/backups/latest", nil,
		nil); !api.Denied.In(err) {
		t.Errorf("an operator's download: %v", err)
	}

	check(t, os.MkdirAll(dir+"/partial/obstacle", 0o700))
	f.ahead.Add(int64(2*day + time.Minute))
	f.awaitAlarm("hub-backup-old")
	await(t, "cause in the alarm", func() (string, bool) {
		text := fmt.Sprint(f.alarms("hub-backup-old"))
		return text, strings.Contains(text, "is a directory")
	})
	check(t, os.RemoveAll(dir+"/partial"))
	f.advanceToBackup(time.Hour)
	f.awaitNoAlarm("hub-backup-old")

	f.stop()
	f.config.Dir = "restored"
	f.config.Database = ""
	file := must(os.Open("hub.backup"))
	defer file.Close()
	check(t, archive.Restore(t.Context(), database.Location{Dir: f.config.Dir}, file, f.Key))
	f.start()
	f.awaitSites("name=shop", 1)
	f.stop() // before the working directory changes back
}
