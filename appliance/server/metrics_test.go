package server

import (
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
	"roost/test/scenario"
)

// TestMetrics has Debian's promtool judge what Prometheus reads.
func TestMetrics(t *testing.T) {
	o := newOffice(t)
	_, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		tx.Reconcile("ceph", "ceph",
			[]api.Condition{{Kind: "ceph-stopped", Entity: "ceph", Severity: api.Critical, Text: "x"}})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if w := o.call(
		"admin", http.MethodPut, "/v1/receivers/am", `{"type":"alertmanager","url":"https://am.example/hunter2"}`,
	); w.Code != http.StatusOK {
		t.Fatalf("a receiver is refused: %s", w.Body)
	}
	coordinate(o, images.CurrentLevel)
	reportSamples(o, "host")
	reportUsage(o)
	w := o.call("reader", http.MethodGet, "/metrics", "")
	text := w.Body.String()
	for _, want := range []string{
		`roost_host_up{host="host"} 1`, `roost_receiver_failing{receiver="am",type="alertmanager"} 0`,
		`roost_updates{state="running"} 0`, `roost_host_cpu_usage_ratio{host="host"} 0.25`,
		`roost_host_temperature_celsius{host="host"} 48`, `roost_ceph_stored_bytes 980`,
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("there is no %s in\n%s", want, text)
		}
	}
	promtool := scenario.Programs(t, "monitoring") + "/usr/bin/promtool"
	c := exec.CommandContext(t.Context(), promtool, "check", "metrics")
	c.Stdin = strings.NewReader(text)
	if out, err := c.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("promtool: %v\n%s\nof\n%s", err, out, text)
	}
}
