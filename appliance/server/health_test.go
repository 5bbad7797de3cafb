package server

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

func TestHealthAndReasonDeriveFromAlarms(t *testing.T) {
	o := newOffice(t)
	o.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{
			ID: "a", Name: "worker-0", Phase: api.InService,
			HostStatus: api.HostStatus{Availability: api.Available},
		})
		tx.Reconcile("host/a/disks", "host/a", []api.Condition{
			{Kind: "disk-failing", Entity: "host/a/disk/S6X", Severity: api.Major, Text: "worker-0: SMART failed"},
		})
	})
	w := o.call("operator", http.MethodPost, "/v1/alarms",
		`{"host":"worker-0","name":"leak","text":"water","severity":"minor"}`)
	if err := o.server.config.Faults.Advance(t.Context()); err != nil || w.Code >= 300 {
		t.Fatal(err, w.Body)
	}
	var health api.Health
	w = o.call("reader", http.MethodGet, "/v1/hosts/worker-0/health", "")
	if err := json.Unmarshal(w.Body.Bytes(), &health); err != nil || len(health.Findings) != 2 ||
		health.Findings[0].Name != "S6X" || health.Findings[1].Problem != "leak: water" {
		t.Errorf("%v: the health is %s", err, w.Body)
	}
	for _, path := range []string{"/v1/hosts", "/v1/hosts/worker-0"} {
		body := o.call("reader", http.MethodGet, path, "").Body.String()
		if !strings.Contains(body, `"reason":"disk-failing: SMART failed"`) {
			t.Errorf("%s: %s", path, body)
		}
	}
	w = o.call("operator", http.MethodPost, "/v1/alarms/worker-0%2Fleak/clear", "")
	if w.Code != http.StatusOK {
		t.Errorf("the alarm is not cleared by its host and name: %s", w.Body)
	}
}
