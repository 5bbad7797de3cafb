package client

import (
	"encoding/json"
	"strings"
	"testing"
)

// TestWorks: a cluster with a warning serves, one whose data cannot all be reached does not.
func TestWorks(t *testing.T) {
	for status, want := range map[string]bool{
		`{"health":{"status":"HEALTH_WARN"},"pgmap":{"pgs_by_state":[{"state_name":"active+undersized+degraded","count":9}]}}`: true,
		`{"health":{"status":"HEALTH_WARN"},"pgmap":{"pgs_by_state":[{"state_name":"undersized+peered","count":1}]}}`:          false,
		`{"health":{"status":"HEALTH_ERR"},"pgmap":{"pgs_by_state":[{"state_name":"active+clean","count":9}]}}`:                false,
	} {
		c := &Status{}
		if err := json.Unmarshal([]byte(status), c); err != nil || c.Available() != want {
			t.Errorf("%s: works %v, %v", status, c.Available(), err)
		}
	}
}

// TestHealthy tells warnings that matter from those that do not.
func TestHealthy(t *testing.T) {
	for names, healthy := range map[string]bool{
		"": true, "PG_NOT_SCRUBBED,PG_NOT_DEEP_SCRUBBED": true, "OSD_SLOW_PING_TIME_BACK": true,
		"PG_NOT_SCRUBBED,OSD_DOWN": false, "MON_DISK_LOW": false,
	} {
		checks := map[string]any{}
		for _, name := range strings.Split(names, ",") {
			if name != "" {
				checks[name] = map[string]any{"summary": map[string]string{"message": "something"}}
			}
		}
		status := map[bool]string{true: "HEALTH_OK", false: "HEALTH_WARN"}[len(checks) == 0]
		text, err := json.Marshal(map[string]any{"health": map[string]any{"status": status, "checks": checks}})
		if err != nil {
			t.Fatal(err)
		}
		c := &Status{}
		if err := json.Unmarshal(text, c); err != nil {
			t.Fatal(err)
		}
		if err := c.Healthy(); (err == nil) != healthy {
			t.Errorf("%q: %v", names, err)
		}
	}
}

// TestMissing reads what Ceph 18.2.7 said of one pool of two copies: with both disks, without one, without both, and
// after its manager started.
func TestMissing(t *testing.T) {
	for text, want := range map[string]string{
		`{"pg_ready":true,"pg_summary":{"num_pg_by_state":[{"name":"active+clean","num":1}],"num_pgs":1,"num_bytes":0}}`:      "",
		`{"pg_ready":true,"pg_summary":{"num_pg_by_state":[{"name":"undersized+peered","num":1}],"num_pgs":1,"num_bytes":0}}`: "",
		`{"pg_ready":true,"pg_summary":{"num_pg_by_state":[{"name":"stale+undersized+peered","num":1}],"num_pgs":1}}`:         "1 placement groups are stale+undersized+peered",
		`{"pg_ready":false,"pg_summary":{"num_pg_by_state":[],"num_pgs":0}}`:                                                  "not all placement groups have reported to the Ceph manager yet",
	} {
		var g groupSummary
		if err := json.Unmarshal([]byte(text), &g); err != nil {
			t.Fatal(err)
		}
		if got := g.missing(); got != want {
			t.Errorf("%s: got %q", text, got)
		}
	}
}

func FuzzParseAddress(f *testing.F) {
	for _, text := range []string{"v2:10.0.0.2:6800/17", "cidr:[fd00::2]:0/128", "-", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if address, suffix := ParseAddress(text); address.IsValid() && !strings.HasSuffix(text, suffix) {
			t.Errorf("%q has the address %v and the suffix %q", text, address, suffix)
		}
	})
}
