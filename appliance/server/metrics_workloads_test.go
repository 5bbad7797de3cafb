package server

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/images"
)

// reportSamples sends a report with a sample of each kind.
func reportSamples(o *office, caller string) {
	o.t.Helper()
	r := api.Report{Schema: 1, Phase: api.InService, VMUsage: map[string]api.Usage{exampleVM: {}}}
	r.BootID = "1"
	r.VMSamples = map[string]api.VMSample{"unmeasured": {}, exampleVM: {
		Name: "till", Project: "admin", CPUs: 2, CPUSeconds: 1.5, Memory: 4096, MemoryUsed: 1024,
		Disks: []api.DiskSample{{Name: "sda", Size: 9, Read: 8, Written: 7}},
		NICs:  []api.NICSample{{MAC: "m", Sent: api.NICCounters{Packets: 6}, Received: api.NICCounters{Dropped: 5}}},
	}}
	r.Clusters = &api.ClusterSample{
		Ceph: &api.CephSample{Health: "HEALTH_WARN", Checks: map[string]string{"OSD_DOWN": "HEALTH_WARN"}, OSDsUp: 2},
		Pods: []api.PodsSample{{Namespace: "shop", Workload: "web", Phases: map[string]int{"Running": 2}, Restarts: 3}},

		Claims: []api.ClaimSample{{Namespace: "shop", Name: "data", Used: 90, Available: 10}},
	}
	body, _ := json.Marshal(r)
	if w := o.call(caller, http.MethodPost, "/v1/node/report", string(body)); w.Code != http.StatusOK {
		o.t.Fatalf("the report is refused: %s", w.Body)
	}
}

func TestMetricsOfWorkloads(t *testing.T) {
	o := newOffice(t)
	coordinate(o, images.CurrentLevel)
	o.addHost("witness")
	scrape := func() string { return o.call("reader", http.MethodGet, "/metrics", "").Body.String() }
	reportSamples(o, "witness")
	text := scrape()
	for _, m := range workloadMetrics() {
		if strings.Contains(text, m.name) {
			t.Errorf("a host that runs no VMs and coordinates nothing has reported %s", m.name)
		}
	}

	reportSamples(o, "host")
	text = scrape()
	for _, m := range workloadMetrics() {
		if !strings.Contains(text, "# HELP "+m.name+" ") {
			t.Errorf("there is no %s", m.name)
		}
	}
	const id, till = `id="` + exampleVM + `",`, `project="admin",vm="till"} `
	for _, want := range []string{
		`roost_ceph_health{status="ok"} 0`, `roost_ceph_health{status="warn"} 1`, `roost_ceph_osds_up 2`,
		`roost_ceph_health_check{check="OSD_DOWN",severity="warn"} 1`,
		`roost_pods{namespace="shop",phase="Running",workload="web"} 2`,
		`roost_pods{namespace="shop",phase="Pending",workload="web"} 0`,
		`roost_pod_restarts{namespace="shop",workload="web"} 3`,
		`roost_claim_used_bytes{claim="data",namespace="shop"} 90`,
		`roost_vm_info{host="host",` + id + till + "1",
		"# TYPE roost_vm_cpu_seconds_total counter", "roost_vm_cpu_seconds_total{" + id + till + "1.5",
		`roost_vm_disk_written_bytes_total{disk="sda",` + id + till + "7",
		"roost_vm_network_transmit_packets_total{" + id + `mac="m",` + till + "6",
		"roost_vm_network_receive_drops_total{" + id + `mac="m",` + till + "5",
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("there is no %s", want)
		}
	}
	if t.Failed() || strings.Contains(text, "unmeasured") {
		t.Errorf("the metrics are\n%s", text)
	}
}
