package server

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/store"
)

// reportUsage sends the report of a host that has every gauge and coordinates a full Ceph cluster, and records it.
const exampleVM = "11111111-2222-3333-4444-555555555555"

func reportUsage(o *office) {
	o.t.Helper()
	r := api.Report{Schema: 1, Phase: api.InService, Usage: api.Usage{
		"cpu": 0.25, "memory": 0.5, "disk": 0.1, "diskRead": 1, "diskWrite": 2, "networkReceive": 3,
		"networkTransmit": 4, "temperature": 48, "ofALaterRelease": 1,
		"ioWait": 0.05, "load1": 3, "load5": 2, "load15": 1, "uptime": 60, "diskSize": 1000,
	}}
	r.VMUsage = map[string]api.Usage{exampleVM: {"cpu": 0.75}}
	r.BootID = "1"
	r.Origin = "disk"
	r.Healthy = true
	r.Data = &api.DataStatus{OSDs: 2, Capacity: 2000, Stored: 980, Replicas: 2, Hosts: []string{"host"}}
	body, _ := json.Marshal(r)
	if w := o.call("host", http.MethodPost, "/v1/node/report", string(body)); w.Code != http.StatusOK {
		o.t.Fatalf("the report is refused: %s", w.Body)
	}
	if err := o.server.config.Usage.Record(o.t.Context()); err != nil {
		o.t.Fatal(err)
	}
}

// TestUsageOfForeignVMs: only the hypervisor that holds a VM reports its usage.
func TestUsageOfForeignVMs(t *testing.T) {
	o := newOffice(t)
	post := func(caller, path string, in any) {
		t.Helper()
		body, _ := json.Marshal(in)
		if w := o.call(caller, http.MethodPost, path, string(body)); w.Code != http.StatusOK {
			t.Fatalf("%s as %s: %s", path, caller, w.Body)
		}
	}
	report := func(caller string, cpu float64) {
		r := api.Report{Schema: 1, Phase: api.InService, VMUsage: map[string]api.Usage{exampleVM: {"cpu": cpu}}}
		r.BootID = "1"
		post(caller, "/v1/node/report", r)
	}
	graphs := func() string {
		if err := o.server.config.Usage.Record(t.Context()); err != nil {
			t.Fatal(err)
		}
		return o.call("reader", http.MethodGet, "/v1/vms/"+exampleVM+"/graphs", "").Body.String()
	}
	o.addHost("witness")
	o.addHost("worker")
	report("witness", 1)
	if got := graphs(); strings.Contains(got, `"cpu":1`) {
		t.Errorf("a witness has reported a VM: %s", got)
	}
	report("host", 0.5)
	post("host", "/v1/node/claim", api.Claim{BootID: "1", Serial: 1, Start: exampleVM})
	report("worker", 1)
	if got := graphs(); !strings.Contains(got, `"peak":{"cpu":0.5}`) {
		t.Errorf("another hypervisor has reported the VM: %s", got)
	}
}

func TestUsage(t *testing.T) {
	o := newOffice(t)
	reportUsage(o)
	for path, want := range map[string]string{
		"/v1/usage":                         `"name":"host","usage":{"cpu":0.25,"disk":0.1,`,
		"/v1/hosts/host/graphs":             `"peak":{"cpu":0.25,`,
		"/v1/hosts/replaced/graphs":         `"points":[],"marks":[]`,
		"/v1/hosts/host/graphs?period=year": `"step":86400`,
		"/v1/hosts/host/graphs?period=week": `"step":14400`,
		"/v1/hosts/host/graphs?period=ever": "is not hour, day, week, month or year",
		"/v1/vms/" + exampleVM + "/graphs":  `"peak":{"cpu":0.75}`,
		"/v1/hosts/none/graphs":             "cannot find host",
		"/v1/ceph/graphs?period=month":      `"peak":{"capacity":1000,"stored":980}}],"marks":[],"full":`,
		"/metrics":                          "\nroost_ceph_full_timestamp_seconds ",
	} {
		if got := o.call("reader", http.MethodGet, path, "").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: no %s in %s", path, want, got)
		}
	}
}

func TestOnlyControllersReplicateGraphs(t *testing.T) {
	o := newOffice(t)
	reportUsage(o)
	if w := o.call("host", http.MethodGet, "/v1/node/graphs", ""); w.Code != http.StatusForbidden {
		t.Errorf("a worker gets %d %s", w.Code, w.Body)
	}
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		h := store.Hosts().Get(tx, "host")
		h.Personality = "controller"
		store.Hosts().Put(tx, h)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	cursor, rows, _ := strings.Cut(o.call("host", http.MethodGet, "/v1/node/graphs", "").Body.String(), "\n")
	again := o.call("host", http.MethodGet, "/v1/node/graphs?after="+cursor, "").Body.String()
	if !strings.Contains(rows, "\nhost\t") || again != cursor+"\n" {
		t.Errorf("a controller gets %q, and then %q", rows, again)
	}
}

// TestHostPageOfALargeSite serves a host's page with a year of noisy graphs, on a site of 200 hosts.
func TestHostPageOfALargeSite(t *testing.T) {
	o := newOffice(t)
	now := time.Now().AddDate(-1, 0, 0)
	random := rand.New(rand.NewPCG(1, 1))
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		for i := range 198 {
			name := fmt.Sprint("worker-", i)
			store.Hosts().Put(tx, &api.Host{Schema: 1, ID: name, Name: name, Phase: api.InService})
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	graphs := usage.New(usage.Config{Store: o.store, Now: func() time.Time { return now }})
	o.server.config.Usage = graphs
	for ; now.Before(time.Now()); now = now.Add(12 * time.Hour) {
		sample := api.Usage{}
		for _, g := range api.HostGauges() {
			sample[g.Name] = random.Float64() * map[api.Unit]float64{
				api.Ratio: 1, api.BytesPerSecond: 1e9, api.Celsius: 100,
			}[g.Unit]
		}
		graphs.Observe("host", sample)
		if err := graphs.Record(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	const path = "/hosts/host/graphs?period=year"
	session := o.signIn("reader", "")
	page := o.browse(http.MethodGet, path, session).Body.String()
	if strings.Count(page, "<figure") != 6 || strings.Contains(page, `class="failed"`) {
		t.Fatalf("a chart is missing, or a panel has failed: %s", page)
	}
	if size := o.browse(http.MethodGet, path, session, "Accept-Encoding", "gzip").Body.Len(); size > 30_000 {
		t.Errorf("the page has %d bytes compressed", size)
	}
}
