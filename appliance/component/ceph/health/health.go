// Package health derives the alarms of a Ceph cluster from its status.
//
// It maps Ceph's health checks to alarms by their impact (kindOf). Checks that only reflect the size of a small site
// raise none. Alarms add no load, because they use the status that the steps query.
package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
)

// AddFaults adds the conditions of the entire cluster.
func AddFaults(p plan.Plan, c *client.Status, f *component.Faults) {
	if p.Placement.Ceph.Stage != "" {
		c = withoutUpgradeWarnings(c)
	}
	held, _ := replication.Unrecoverable(p, c)
	if len(held) > 0 || p.Spec.SingleCopyWrites && len(c.Pinned()) > 0 { // our flags
		c = new(*c)
		c.Health.Checks = maps.Clone(c.Health.Checks)
		delete(c.Health.Checks, "OSD_FLAGS")
	}
	addHealthChecks(c, f, p.Spec.Files)
	redundancyFaults(p, c, f)
	recoveryFaults(p, c, f)
	survivorFaults(p, c, f)
	classFaults(p, c, f)
}

// addHealthChecks adds one condition per alarm kind, which quotes all of its health checks. hasFiles is whether the
// site has CephFS.
func addHealthChecks(c *client.Status, f *component.Faults, hasFiles bool) {
	texts := map[string][]string{}
	critical := map[string]bool{}
	for _, code := range slices.Sorted(maps.Keys(c.Health.Checks)) {
		check := c.Health.Checks[code]
		kind := kindOf(code)
		if code == "OSDMAP_FLAGS" && strings.Contains(check.Summary.Message, "pause") {
			kind = "ceph-stopped" // an operator paused all reads or writes
		}
		if kind == "" || check.Muted || kind == "ceph-files-down" && !hasFiles {
			continue
		}
		texts[kind] = append(texts[kind], check.Summary.Message)
		critical[kind] = critical[kind] || isCritical(check, code, kind)
	}
	// Ceph itself waits a minute before it warns of this.
	if _, warned := c.Health.Checks["PG_AVAILABILITY"]; !warned && c.Reachable() != nil {
		texts["ceph-stopped"] = append(texts["ceph-stopped"], c.Reachable().Error())
	}
	for _, kind := range slices.Sorted(maps.Keys(texts)) {
		text := strings.Join(texts[kind], "; ")
		if kind == "ceph-full" && c.Placement.Total > 0 {
			text += fmt.Sprintf("; %.0f %% of all space is used", 100*c.Placement.Used/c.Placement.Total)
		}
		if condition := f.Add(kind, "ceph", nil, text); critical[kind] {
			condition.Severity = api.Critical
		}
	}
}

// kindOf returns the alarm kind for a health check of Ceph 18 (Ceph's documentation, "Health checks" and "CephFS
// health messages"). It is empty for checks that indicate no fault or that another alarm covers.
func kindOf(code string) string {
	switch code {
	case "PG_AVAILABILITY":
		return "ceph-stopped"
	case "PG_DEGRADED":
		return "ceph-copies-missing"
	case "OSD_BACKFILLFULL", "OSD_FULL", "OSD_NEARFULL", "PG_BACKFILL_FULL", "PG_RECOVERY_FULL", "POOL_FULL",
		"POOL_NEAR_FULL":
		return "ceph-full"
	case "MDS_DAMAGE", "OBJECT_UNFOUND", "OSD_SCRUB_ERRORS", "OSD_TOO_MANY_REPAIRS", "PG_DAMAGED":
		return "ceph-damaged"
	case "MDS_SLOW_METADATA_IO", "MDS_SLOW_REQUEST", "SLOW_OPS":
		return "ceph-slow"
	case "FS_DEGRADED", "FS_WITH_FAILED_MDS", "MDS_ALL_DOWN", "MDS_READ_ONLY", "MDS_UP_LESS_THAN_MAX":
		return "ceph-files-down"
	case "MON_CLOCK_SKEW":
		return "ceph-clock-skew"

	case "OSD_CHASSIS_DOWN", "OSD_DOWN", "OSD_HOST_DOWN", "OSD_RACK_DOWN", "OSD_ROOT_DOWN":
		return "" // the disk's host raises ceph-disk-down; see also redundancyFaults
	case "MON_DISK_CRIT", "MON_DISK_LOW", "MON_DOWN":
		return "" // the monitor's host reports these, or is offline
	case "MDS_INSUFFICIENT_STANDBY", "POOL_NO_REDUNDANCY", "TOO_FEW_OSDS":
		return "" // the site was built that way, or redundancyFaults reports it
	case "MANY_OBJECTS_PER_PG", "POOL_PG_NUM_NOT_POWER_OF_TWO", "POOL_TOO_FEW_PGS", "POOL_TOO_MANY_PGS",
		"SMALLER_PGP_NUM", "TOO_FEW_PGS":
		return "" // Ceph chooses these numbers, and corrects them
	case "OBJECT_MISPLACED", "AUTH_INSECURE_GLOBAL_ID_RECLAIM_ALLOWED", "TELEMETRY_CHANGED":
		return "" // rebalancing, or settings
	}
	if slices.Contains(client.Harmless, code) {
		return ""
	}
	return "ceph-other"
}

// isCritical reports whether a health check means that users cannot access data.
func isCritical(c client.HealthCheck, code, kind string) bool {
	return code == "OSD_FULL" || code == "OBJECT_UNFOUND" || kind == "ceph-other" && c.Severity == "HEALTH_ERR"
}

// withoutUpgradeWarnings returns the status without the health checks that follow from the steps of an upgrade.
func withoutUpgradeWarnings(c *client.Status) *client.Status {
	out := *c
	out.Health.Checks = maps.Clone(c.Health.Checks)
	maps.DeleteFunc(out.Health.Checks, func(code string, check client.HealthCheck) bool {
		return code == "OSD_UPGRADE_FINISHED" || code == "DAEMON_OLD_VERSION" ||
			code == "OSDMAP_FLAGS" && strings.HasPrefix(check.Summary.Message, "noout flag")
	})
	return &out
}
