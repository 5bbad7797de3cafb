package health

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/componenttest"
)

// TestHealth judges what ceph status says of a cluster's health.
func TestHealth(t *testing.T) {
	warn := func(code, message string) string {
		return fmt.Sprintf(`%q: {"severity": "HEALTH_WARN", "summary": {"message": %q, "count": 1}, "muted": false}`, code, message)
	}
	fail := func(code, message string) string {
		return strings.Replace(warn(code, message), "HEALTH_WARN", "HEALTH_ERR", 1)
	}
	const clean = "active+clean"
	const degraded = "Degraded data redundancy: 24/72 objects degraded (33.333%), 17 pgs degraded"
	for name, test := range map[string]struct {
		groups string
		checks []string
		want   string
	}{
		"all is well": {clean, nil, ""},
		"one host, one disk, one copy": {clean, []string{
			warn("POOL_NO_REDUNDANCY", "3 pool(s) have no replicas configured"),
			warn("TOO_FEW_OSDS", "OSD count 1 < osd_pool_default_size 3"),
			warn("MDS_INSUFFICIENT_STANDBY", "insufficient standby MDS daemons available"),
		}, ""},
		"a disk is away": {
			"active+undersized+degraded", []string{warn("OSD_DOWN", "1 osds down"), warn("PG_DEGRADED", degraded)},
			"major ceph-copies-missing ceph: " + degraded,
		},
		"too many are away": {
			"undersized+peered", []string{warn("PG_AVAILABILITY", "Reduced data availability: 33 pgs inactive")},
			"critical ceph-stopped ceph: Reduced data availability: 33 pgs inactive",
		},
		"it has just begun": {"down", nil, "critical ceph-stopped ceph: 33 placement groups of Ceph are down"},
		"nearly full": {
			clean, []string{warn("OSD_NEARFULL", "1 nearfull osd(s)"), warn("POOL_NEAR_FULL", "2 pool(s) nearfull")},
			"major ceph-full ceph: 1 nearfull osd(s); 2 pool(s) nearfull; 86 % of all space is used",
		},
		"full": {
			clean, []string{fail("OSD_FULL", "1 full osd(s)")},
			"critical ceph-full ceph: 1 full osd(s); 86 % of all space is used",
		},
		"damaged": {
			"active+clean+inconsistent",
			[]string{
				fail("OSD_SCRUB_ERRORS", "1 scrub errors"),
				fail("PG_DAMAGED", "Possible data damage: 1 pg inconsistent"),
			},
			"major ceph-damaged ceph: 1 scrub errors; Possible data damage: 1 pg inconsistent",
		},
		"lost": {
			clean, []string{warn("OBJECT_UNFOUND", "1/72 objects unfound (1.389%)")},
			"critical ceph-damaged ceph: 1/72 objects unfound (1.389%)",
		},
		"slow": {
			clean, []string{warn("SLOW_OPS", "3 slow ops, oldest one blocked for 35 sec, osd.2 has slow ops")},
			"minor ceph-slow ceph: 3 slow ops, oldest one blocked for 35 sec, osd.2 has slow ops",
		},
		"no files": {
			clean,
			[]string{fail("MDS_ALL_DOWN", "1 filesystem is offline"), warn("FS_DEGRADED", "1 filesystem is degraded")},
			"critical ceph-files-down ceph: 1 filesystem is degraded; 1 filesystem is offline",
		},
		"paused": {
			clean, []string{warn("OSDMAP_FLAGS", "pauserd,pausewr flag(s) set")},
			"critical ceph-stopped ceph: pauserd,pausewr flag(s) set",
		},
		"kept": {
			clean, []string{warn("OSDMAP_FLAGS", "noout flag(s) set")}, "minor ceph-other ceph: noout flag(s) set",
		},
		"new error": {clean, []string{fail("SOMETHING_NEW", "all is lost")}, "critical ceph-other ceph: all is lost"},
		"muted":     {clean, []string{strings.Replace(warn("RECENT_CRASH", "1 crashed"), "false", "true", 1)}, ""},
		"overdue":   {clean, []string{warn("PG_NOT_SCRUBBED", "12 pgs not scrubbed in time")}, ""},
	} {
		c := &client.Status{}
		f := &component.Faults{}
		text := fmt.Sprintf(`{"health": {"status": "HEALTH_WARN", "checks": {%s}, "mutes": []},
			"pgmap": {"pgs_by_state": [{"state_name": %q, "count": 33}], "bytes_used": 86, "bytes_avail": 14, "bytes_total": 100}}`,
			strings.Join(test.checks, ","), test.groups)
		if err := json.Unmarshal([]byte(text), c); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		addHealthChecks(c, f, true)
		if got := strings.TrimSuffix(componenttest.Lines(t, f.Conditions()), "\n"); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
		f = &component.Faults{}
		addHealthChecks(c, f, false)
		if name == "no files" && len(f.Conditions()) > 0 {
			t.Errorf("a site without the file system misses it: %v", f.Conditions())
		}
	}
}

// TestKeyTypeIsNoFault has the health of Ceph 20.2.4 with the keys of Ceph 18.
func TestKeyTypeIsNoFault(t *testing.T) {
	c := &client.Status{}
	faults := &component.Faults{}
	c.Health.Status = "HEALTH_ERR"
	c.Health.Checks = map[string]client.HealthCheck{
		"AUTH_INSECURE_SERVICE_KEY_TYPE": {Severity: "HEALTH_ERR"},
		"AUTH_INSECURE_KEYS_ALLOWED":     {Severity: "HEALTH_WARN"},
	}
	addHealthChecks(c, faults, true)
	if c.Healthy() != nil || !c.Available() || len(faults.Conditions()) > 0 {
		t.Errorf("health %v, available %v, faults %v", c.Healthy(), c.Available(), faults.Conditions())
	}
	c.Health.Checks["OSD_FULL"] = (client.HealthCheck{Severity: "HEALTH_ERR"})
	if c.Healthy() == nil || c.Available() {
		t.Error("they hide a full OSD")
	}
}
