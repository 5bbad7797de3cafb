package client

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Status is the output of ceph status, with the OSD map and the CRUSH map.
type Status struct {
	Quorum []string `json:"quorum_names"`
	Health struct {
		Status string                 `json:"status"`
		Checks map[string]HealthCheck `json:"checks"`
	} `json:"health"`
	Placement struct {
		Groups []struct {
			State string `json:"state_name"`
			Count int    `json:"count"`
		} `json:"pgs_by_state"`
		Data  float64 `json:"data_bytes"` // bytes of one replica
		Used  float64 `json:"bytes_used"`
		Total float64 `json:"bytes_total"`
	} `json:"pgmap"`
	Manager struct {
		Available bool `json:"available"`
		Standbys  int  `json:"num_standbys"`
	} `json:"mgrmap"`

	Files struct { // CephFS
		ID       int `json:"id"` // 0 if no file system exists
		Epoch    int `json:"epoch"`
		Standbys int `json:"up:standby"`
		Servers  []struct {
			Status string `json:"status"`
		} `json:"by_rank"`
	} `json:"fsmap"`

	Members struct {
		Epoch int `json:"epoch"`
		Count int `json:"num_osds"`
	} `json:"osdmap"`

	OSDMap `json:"-"`
	Crush  CrushMap `json:"-"`
	Usage  struct {
		Pools []poolUsage `json:"pools"`
	} `json:"-"` // the output of ceph df; read only if there are several device classes
	At time.Time `json:"-"` // time at which its query began
}

// HealthCheck is a failing health check of the cluster.
type HealthCheck struct {
	Severity string `json:"severity"` // HEALTH_WARN or HEALTH_ERR
	Summary  struct {
		Message string `json:"message"`
	} `json:"summary"`
	Muted bool `json:"muted"` // an operator has run ceph health mute
}

// poolUsage is an entry of ceph df.
type poolUsage struct {
	Name  string `json:"name"`
	Stats struct {
		Stored float64 `json:"stored"`     // bytes of one replica
		Used   float64 `json:"bytes_used"` // bytes of all replicas
	} `json:"stats"`
}

// InState reports whether a combination of states of a placement group, such as active+clean, has one of the states.
func InState(combination string, states ...string) bool {
	return slices.ContainsFunc(strings.Split(combination, "+"),
		func(s string) bool { return slices.Contains(states, s) })
}

// count returns the number of placement groups in one of the states, and of all.
func (c *Status) count(states ...string) (n, total int) {
	for _, g := range c.Placement.Groups {
		total += g.Count
		if InState(g.State, states...) {
			n += g.Count
		}
	}
	return n, total
}

// AnyGroup reports whether a placement group is in one of the states.
func (c *Status) AnyGroup(states ...string) bool {
	n, _ := c.count(states...)
	return n > 0
}

// AllGroups reports whether all placement groups are in a state.
func (c *Status) AllGroups(state string) bool {
	n, total := c.count(state)
	return n == total
}

// Moving reports whether Ceph is copying data, or is about to.
func (c *Status) Moving() bool {
	return c.AnyGroup("peering", "activating", "recovering", "recovery_wait", "backfilling", "backfill_wait",
		"backfill_toofull", "recovery_toofull")
}

// Progress returns the share of placement groups that are clean in percent, rounded down so that it changes rarely.
func (c *Status) Progress() int {
	n, total := c.count("clean")
	return min(100*n/max(total, 1)/5*5, 95)
}

// Stored estimates the bytes that one replica of all data occupies, including its metadata.
func (c *Status) Stored() int64 {
	const empty = 300 << 20 // most bytes that an OSD without data uses
	copies := 1
	for _, p := range c.Pools {
		copies = max(copies, p.Size)
	}
	return int64(max(c.Placement.Data, (c.Placement.Used-float64(empty*len(c.OSDs)))/float64(copies)))
}

// RestoresCopies reports whether missing replicas are being recovered (Ceph's documentation, "Placement Group States").
func (c *Status) RestoresCopies() bool {
	for _, g := range c.Placement.Groups {
		has := func(states ...string) bool {
			return slices.ContainsFunc(strings.Split(g.State, "+"), func(s string) bool {
				return slices.Contains(states, s)
			})
		}
		if has("degraded", "undersized", "down", "incomplete", "stale") &&
			has("recovering", "recovery_wait", "backfilling", "backfill_wait", "peering", "activating") {
			return true
		}
	}
	return false
}

// Recovered reports whether all data has all its replicas.
func (c *Status) Recovered() bool {
	return len(c.Placement.Groups) > 0 && c.AllGroups("clean") && !c.AnyGroup("stale") && !c.HasDownOSD()
}

// Harmless lists health checks that do not affect service. Slow OSD heartbeats indicate a busy host or network, and
// are reported for up to 15 minutes. Overdue scrubs are normal after a week or two without power; Ceph catches up on
// its own. Since 20.2.4, Ceph also reports the only type of key that earlier versions and [cephx.KeyOf] have.
var Harmless = []string{
	"AUTH_INSECURE_CLIENT_KEY_TYPE",
	"AUTH_INSECURE_KEYS_ALLOWED",
	"AUTH_INSECURE_KEYS_CREATABLE",
	"AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE",
	"AUTH_INSECURE_SERVICE_KEY_TYPE",
	"AUTH_INSECURE_SERVICE_TICKETS",
	"OSD_SLOW_PING_TIME_BACK",
	"OSD_SLOW_PING_TIME_FRONT",
	"PG_NOT_DEEP_SCRUBBED",
	"PG_NOT_SCRUBBED",
}

// Healthy returns nil if the cluster has only harmless warnings and all data is available.
func (c *Status) Healthy() error {
	var reasons []string
	for _, name := range slices.Sorted(maps.Keys(c.Health.Checks)) {
		if !slices.Contains(Harmless, name) {
			reasons = append(reasons, fmt.Sprintf("%s (%s)", c.Health.Checks[name].Summary.Message, name))
		}
	}
	if c.Health.Status != "HEALTH_OK" && (len(reasons) > 0 || len(c.Health.Checks) == 0) {
		return fmt.Errorf("health of Ceph is %s: %s; see 'ceph health detail'", c.Health.Status,
			strings.Join(reasons, "; "))
	}
	return c.Reachable()
}

// Reachable returns nil if all data can be read and written.
func (c *Status) Reachable() error {
	for _, g := range c.Placement.Groups {
		if !InState(g.State, "active") {
			return fmt.Errorf("%d placement groups of Ceph are %s", g.Count, g.State)
		}
	}
	return nil
}

// Available reports whether the cluster serves all data, possibly with warnings.
func (c *Status) Available() bool {
	failed := false
	explained := c.Health.Status != "HEALTH_ERR"
	for code, check := range c.Health.Checks {
		if c.Health.Status == "HEALTH_ERR" && check.Severity == "HEALTH_ERR" && !check.Muted {
			failed = failed || !slices.Contains(Harmless, code)
			explained = true
		}
	}
	return explained && !failed && c.Reachable() == nil
}
