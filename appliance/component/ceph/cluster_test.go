package ceph

import (
	"encoding/json"
	"testing"
)

// TestWorks: a cluster with a warning serves, one whose data cannot all be reached does not.
func TestWorks(t *testing.T) {
	for status, want := range map[string]bool{
		`{"health":{"status":"HEALTH_WARN"},"pgmap":{"pgs_by_state":[{"state_name":"active+undersized+degraded","count":9}]}}`: true,
		`{"health":{"status":"HEALTH_WARN"},"pgmap":{"pgs_by_state":[{"state_name":"undersized+peered","count":1}]}}`:          false,
		`{"health":{"status":"HEALTH_ERR"},"pgmap":{"pgs_by_state":[{"state_name":"active+clean","count":9}]}}`:                false,
	} {
		c := &cluster{}
		if err := json.Unmarshal([]byte(status), c); err != nil || c.available() != want {
			t.Errorf("%s: works %v, %v", status, c.available(), err)
		}
	}
}
