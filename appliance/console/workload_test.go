package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
)

// workloads are a VM that migrates, and two pods of which one is not scheduled.
func workloads() *api.Workloads {
	return &api.Workloads{
		Sources: []api.WorkloadSource{{Kind: "vm", Updated: today}, {Kind: "pod", Updated: today}},
		Items: []api.Workload{
			{Kind: "pod", Name: "report-" + strings.Repeat("x", 80), Project: "shop", State: "Pending"},
			{
				Kind: "vm", Name: `"><img src=x>`, Project: "<script>", Host: "worker-0", State: "active",
				Task: "migrating", CPUs: 2, Memory: 4 << 30, Migration: &api.Migration{
					Type: "live-migration", Source: "worker-0", Target: "worker-1", Status: "running",
					Started: before(20 * time.Second), MemoryTotal: 4 << 30, MemoryRemaining: 1 << 30,
				},
			},
			{
				Kind: "pod", Name: "web-5d-x", Project: "shop", Host: "worker-1", State: "Running",
				Alarms: []api.WorkloadAlarm{{ID: "a7", Name: "slow", Severity: api.Minor}},
			},
		},
	}
}

func TestWorkloads(t *testing.T) {
	h := healthy()
	check := func(path, want, unwanted string) {
		t.Helper()
		if page := ask(h, path).Body.String(); !strings.Contains(page, want) || strings.Contains(page, unwanted) {
			t.Errorf("%s must have %q and no %q: %s", path, want, unwanted, page)
		}
	}
	check("/hosts/worker-0", `href="/workloads?q=host:worker-0"`, "web-5d-x")
	check("/workloads", "75 % of 4 GiB", "<img")
	check("/workloads?panel=list", "Not on a host", "<script>")
	check("/workloads?q=host:worker-1", "75 % of 4 GiB", `href="/hosts/worker-0"`) // it is the target
	check("/workloads?q=kind:pod", `href="/alarms/a7"`, "Migrations")
	check("/workloads?q=host:controller-0", "No workload matches", "Migrations")

	stale := workloads()
	stale.Sources[0].Updated = before(time.Minute)
	stale.Sources[0].Error = "controller-0 does not respond"
	h.answers["GET /v1/workloads"] = stale
	check("/workloads", "The list of VMs is stale, last read 1m0s ago: controller-0 does not respond", "list of pods")
	h.answers["GET /v1/workloads"] = &api.Workloads{Sources: []api.WorkloadSource{{Kind: "pod", Error: "timeout"}}}
	check("/workloads", "Cannot list pods: timeout", "There are no")
	h.answers["GET /v1/workloads"] = &api.Workloads{}
	check("/workloads", "neither Kubernetes nor OpenStack", "There are no")
	h.answers["GET /v1/workloads"] = api.Misdirected.Errorf("cannot serve request: this controller is on standby")
	if w := ask(h, "/workloads"); w.Code == http.StatusOK || !strings.Contains(w.Body.String(), "on standby") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// TestMigrationProgress checks that the page follows a migration, although no record changes.
func TestMigrationProgress(t *testing.T) {
	h := healthy()
	site := serve(t, h)
	b := open(t, browser(t), site.URL)
	b.Do(chromedp.Navigate(site.URL + "/workloads"))
	for _, remaining := range []int64{2 << 30, 0} {
		next := workloads()
		m := next.Items[1].Migration
		m.MemoryRemaining = remaining
		h.mu.Lock()
		h.answers["GET /v1/workloads"] = next
		h.mu.Unlock()
		b.Within(time.Minute, fmt.Sprintf(`document.querySelector('#list progress').value === %d`, m.Percent()))
	}
	b.Clean("a migration")
}
