package ceph

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// cluster is the output of ceph status, with the OSD map and the CRUSH map.
type cluster struct {
	Quorum []string `json:"quorum_names"`
	Health struct {
		Status string                 `json:"status"`
		Checks map[string]healthCheck `json:"checks"`
	} `json:"health"`
	Placement struct {
		Groups []struct {
			State string `json:"state_name"`
			Count int    `json:"count"`
		} `json:"pgs_by_state"`
		Data  float64 `json:"data_bytes"` // of one replica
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

	osdMap `json:"-"`
	Crush  crushMap `json:"-"`
	Usage  struct {
		Pools []poolUsage `json:"pools"`
	} `json:"-"` // the output of ceph df; read only if there are several device classes
	at time.Time // when its query began
}

// osdMap is the output of ceph osd dump.
type osdMap struct {
	Epoch        int               `json:"epoch"`
	CrushVersion int               `json:"crush_version"`
	Flags        string            `json:"flags"`               // separated by commas
	Release      string            `json:"require_osd_release"` // name of the oldest version that may join
	FullRatio    float64           `json:"full_ratio"`
	OSDs         []member          `json:"osds"`
	Downs        []downStamp       `json:"osd_xinfo"`
	Pools        []pool            `json:"pools"`
	Ranges       map[string]string `json:"range_blocklist"` // expiry times, by address range
	Remapped     []actingSet       `json:"pg_temp"`
}

// actingSet lists the OSDs that serve a placement group until its data has moved.
type actingSet struct {
	ID   string `json:"pgid"` // POOL.NUMBER
	OSDs []int  `json:"osds"`
}

// healthCheck is a failing health check of the cluster.
type healthCheck struct {
	Severity string `json:"severity"` // HEALTH_WARN or HEALTH_ERR
	Summary  struct {
		Message string `json:"message"`
	} `json:"summary"`
	Muted bool `json:"muted"` // by ceph health mute
}

// member is an entry of the OSD map.
type member struct {
	ID   int    `json:"osd"`
	UUID string `json:"uuid"`
	Up   int    `json:"up"`
	In   int    `json:"in"`

	UpFrom  int      `json:"up_from"` // epoch of its last boot
	State   []string `json:"state"`
	Address string   `json:"public_addr"`

	Public addressVector `json:"public_addrs"`
}

// pool is the observed state of a pool.
type pool struct {
	ID           int                       `json:"pool"`
	Name         string                    `json:"pool_name"`
	Type         int                       `json:"type"`
	Rule         int                       `json:"crush_rule"`
	Groups       int                       `json:"pg_num"`
	Size         int                       `json:"size"`
	MinSize      int                       `json:"min_size"`
	Applications map[string]map[string]any `json:"application_metadata"`
}

// erasure is the type of an erasure-coded pool (pg_pool_t in src/osd/osd_types.h).
const erasure = 3

// poolSpec is the desired state of a pool.
type poolSpec struct {
	name        string
	application string // rbd, cephfs or rgw
	groups      int    // minimum number of placement groups; Ceph's default when 0
}

// inState reports whether a combination of states of a placement group, such as active+clean, has one of the states.
func inState(combination string, states ...string) bool {
	return slices.ContainsFunc(strings.Split(combination, "+"),
		func(s string) bool { return slices.Contains(states, s) })
}

// count returns the number of placement groups in one of the states, and of all.
func (c *cluster) count(states ...string) (n, total int) {
	for _, g := range c.Placement.Groups {
		if total += g.Count; inState(g.State, states...) {
			n += g.Count
		}
	}
	return n, total
}

// any reports whether a placement group is in one of the states.
func (c *cluster) any(states ...string) bool {
	n, _ := c.count(states...)
	return n > 0
}

// all reports whether all placement groups are in a state.
func (c *cluster) all(state string) bool {
	n, total := c.count(state)
	return n == total
}

// moving reports whether Ceph is copying data, or is about to.
func (c *cluster) moving() bool {
	return c.any("peering", "activating", "recovering", "recovery_wait", "backfilling", "backfill_wait",
		"backfill_toofull", "recovery_toofull")
}

// progress returns the share of placement groups that are clean in percent, rounded down so that it changes rarely.
func (c *cluster) progress() int {
	n, total := c.count("clean")
	return min(100*n/max(total, 1)/5*5, 95)
}

// stored estimates the bytes that one replica of all data occupies, including its metadata.
func (c *cluster) stored() int64 {
	const empty = 300 << 20 // at most, of an OSD without data
	copies := 1
	for _, p := range c.Pools {
		copies = max(copies, p.Size)
	}
	return int64(max(c.Placement.Data, (c.Placement.Used-float64(empty*len(c.OSDs)))/float64(copies)))
}

// replicatedPools returns the replicated pools. Users may also have created erasure-coded ones.
func (c *cluster) replicatedPools() []pool {
	return slices.DeleteFunc(slices.Clone(c.Pools), func(p pool) bool { return p.Type == erasure })
}

// checkPools returns nil if the pools exist with their applications.
func checkPools(c *cluster, specs []poolSpec) error {
	for _, w := range specs {
		i := slices.IndexFunc(c.Pools, func(p pool) bool { return p.Name == w.name })
		if i < 0 {
			return fmt.Errorf("pool %s does not exist yet", w.name)
		}
		if _, ok := c.Pools[i].Applications[w.application]; !ok {
			return fmt.Errorf("application %[2]s is not enabled on pool %[1]s yet", w.name, w.application)
		}
	}
	return nil
}

// checkOSD returns nil if an OSD is up and in.
func checkOSD(c *cluster, o *osd) error {
	i := slices.IndexFunc(c.OSDs, func(m member) bool { return m.ID == o.ID })
	switch {
	case i < 0 || c.OSDs[i].UUID != o.UUID:
		return fmt.Errorf("the cluster has no OSD %d, to which disk %s belongs", o.ID, o.Path)
	case c.OSDs[i].Up == 0:
		return fmt.Errorf("OSD %d of disk %s is not up", o.ID, o.Path)
	case c.OSDs[i].In == 0:
		return fmt.Errorf("OSD %d of disk %s is out of the cluster; run 'ceph osd in %[1]d'", o.ID, o.Path)
	}
	return nil
}

// harmless lists health checks that do not affect service. Slow OSD heartbeats indicate a busy host or network, and
// are reported for up to 15 minutes. Overdue scrubs are normal after a week or two without power; Ceph catches up on
// its own. Since 20.2.4, Ceph also reports the only type of key that earlier versions and [keyOf] have.
var harmless = []string{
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

// healthy returns nil if the cluster has only harmless warnings and all data is available.
func (c *cluster) healthy() error {
	var reasons []string
	for _, name := range sorted(c.Health.Checks) {
		if !slices.Contains(harmless, name) {
			reasons = append(reasons, fmt.Sprintf("%s (%s)", c.Health.Checks[name].Summary.Message, name))
		}
	}
	if c.Health.Status != "HEALTH_OK" && (len(reasons) > 0 || len(c.Health.Checks) == 0) {
		return fmt.Errorf("health of Ceph is %s: %s; see 'ceph health detail'", c.Health.Status,
			strings.Join(reasons, "; "))
	}
	return c.reachable()
}

// reachable returns nil if all data can be read and written.
func (c *cluster) reachable() error {
	for _, g := range c.Placement.Groups {
		if !inState(g.State, "active") {
			return fmt.Errorf("%d placement groups of Ceph are %s", g.Count, g.State)
		}
	}
	return nil
}

// available reports whether the cluster serves all data, possibly with warnings.
func (c *cluster) available() bool {
	failed, explained := false, c.Health.Status != "HEALTH_ERR"
	for code, check := range c.Health.Checks {
		if c.Health.Status == "HEALTH_ERR" && check.Severity == "HEALTH_ERR" && !check.Muted {
			failed, explained = failed || !slices.Contains(harmless, code), true
		}
	}
	return explained && !failed && c.reachable() == nil
}
