package hub_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestAgeOfDataBackups(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	complete := time.Now().Add(-3 * time.Hour).Truncate(time.Second)
	for name, summary := range map[string]*api.DataBackupSummary{"good": {Complete: complete}, "new": {}, "old": nil} {
		report := api.FleetReport{DataBackup: summary}
		check(t, f.asSite(f.site(name, "shops")).Do(t.Context(), http.MethodPut, "/v1/link/report", report, nil))
	}
	if got := get[api.HubPage[api.FleetSite]](f, "/v1/sites").Items; !got[0].DataBackup.Complete.Equal(complete) ||
		!got[1].DataBackup.Complete.IsZero() || got[2].DataBackup != nil {
		t.Errorf("the sites are %+v", got)
	}
	b := f.signIn(f.admin)
	b.open(http.MethodGet, "/sites", http.StatusOK, "3 h ago", "none yet", "no target")
	b.open(http.MethodGet, "/sites/good", http.StatusOK, "3 h ago")
	const metric = `roost_hub_data_backup_timestamp_seconds{group="shops",site="%s"} %d`
	f.roost("hub request /metrics", fmt.Sprintf(metric+"\n"+metric+"\n", "good", complete.Unix(), "new", 0))
	f.roost("fleet sites", "DATA BACKUP")
	f.roost("fleet show good", "3h0m")
}
