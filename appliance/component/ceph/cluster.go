package ceph

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
)

// cluster is the output of ceph status and ceph osd dump.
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
		Used  float64 `json:"bytes_used"`
		Total float64 `json:"bytes_total"`
	} `json:"pgmap"`
	Manager struct {
		Available bool              `json:"available"`
		Services  map[string]string `json:"services"`
	} `json:"mgrmap"`

	Files struct { // CephFS
		ID      int `json:"id"` // 0 if no file system exists
		Servers []struct {
			Status string `json:"status"`
		} `json:"by_rank"`
	} `json:"fsmap"`

	Members struct {
		Count int `json:"num_osds"`
	} `json:"osdmap"`

	OSDs  []member `json:"-"`
	Pools []pool   `json:"-"`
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

	UpFrom int      `json:"up_from"` // epoch of its last boot
	State  []string `json:"state"`
}

// pool is the observed state of a pool.
type pool struct {
	Name         string                    `json:"pool_name"`
	Type         int                       `json:"type"`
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

// The cluster status is cached, because a query costs two Python processes. A healthy cluster is polled rarely. One
// that is converging is polled often at first, then with backoff.
const (
	ttlHealthy = 30 * time.Second
	ttlMin     = time.Second
	ttlMax     = 15 * time.Second
)

// ceph runs the ceph program as the administrator of the cluster.
func (h *Host) ceph(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	out, err := h.Machine.Run(ctx, input, "ceph", append([]string{"--connect-timeout", "5"}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("cannot run ceph %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}

// query runs a command and decodes its JSON.
func (h *Host) query(ctx context.Context, into any, args ...string) error {
	out, err := h.ceph(ctx, nil, append(args, "--format", "json")...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(out, into); err != nil {
		return fmt.Errorf("cannot read the output of ceph %s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// status is the cached cluster status.
type status struct {
	cluster *cluster
	at      time.Time
	healthy bool      // all steps succeeded with it; a cluster without disks is healthy too
	since   time.Time // when the cluster became unhealthy or was last changed
}

// dataAccess is the cached data availability on a host with OSDs but no monitor.
type dataAccess struct {
	at        time.Time
	available bool // all data can be read and written
}

// fresh reports whether the cached status is still valid.
func (s *status) fresh(now time.Time) bool {
	ttl := ttlHealthy
	if !s.healthy {
		ttl = min(max(now.Sub(s.since)/16, ttlMin), ttlMax)
	}
	return s.cluster != nil && now.Sub(s.at) < ttl
}

// clusterStatus returns the cluster status, from the cache if it is fresh.
func (h *Host) clusterStatus(ctx context.Context) (*cluster, error) {
	h.mu.Lock()
	last, fresh := h.last.cluster, h.last.fresh(h.Now())
	h.mu.Unlock()
	if fresh {
		return last, nil
	}
	c := &cluster{}
	if err := h.query(ctx, c, "status"); err != nil {
		return nil, err
	}
	dump := struct {
		OSDs  []member `json:"osds"`
		Pools []pool   `json:"pools"`
	}{}
	if err := h.query(ctx, &dump, "osd", "dump"); err != nil {
		return nil, err
	}
	c.OSDs, c.Pools = dump.OSDs, dump.Pools
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last.cluster, h.last.at = c, h.Now()
	return c, nil
}

// recordHealth records the result of the last step.
func (h *Host) recordHealth(healthy bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.last.healthy && !healthy {
		h.last.since = h.Now()
	}
	h.last.healthy = healthy
}

// invalidate discards the cached status before an action that changes the cluster.
func (h *Host) invalidate() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = status{since: h.Now()}
}

// inQuorum returns nil if the monitor of this host is in the quorum.
func (c *cluster) inQuorum(node string) error {
	if !slices.Contains(c.Quorum, node) {
		return fmt.Errorf("monitor %s is not in the quorum", node)
	}
	return nil
}

// checkManager returns nil if a manager is active and serves Prometheus metrics at address.
func (c *cluster) checkManager(address netip.Addr) error {
	if !c.Manager.Available {
		return errors.New("no Ceph manager is available")
	}
	at := c.Manager.Services["prometheus"]
	if at == "" {
		return errors.New("the Ceph manager does not serve metrics yet")
	}
	if u, err := url.Parse(at); err != nil || u.Hostname() != address.String() {
		return fmt.Errorf("the Ceph manager serves metrics at %s instead of %s", at, address)
	}
	return nil
}

// replicatedPools returns the replicated pools. Users may also have created erasure-coded ones.
func (c *cluster) replicatedPools() []pool {
	return slices.DeleteFunc(slices.Clone(c.Pools), func(p pool) bool { return p.Type == erasure })
}

// checkPools returns nil if the pools exist with their applications, and replicated pools have the configured size.
func (c *cluster) checkPools(specs []poolSpec, copies int) error {
	for _, w := range specs {
		i := slices.IndexFunc(c.Pools, func(p pool) bool { return p.Name == w.name })
		if i < 0 {
			return fmt.Errorf("pool %s does not exist yet", w.name)
		}
		if _, ok := c.Pools[i].Applications[w.application]; !ok {
			return fmt.Errorf("application %[2]s is not enabled on pool %[1]s yet", w.name, w.application)
		}
	}
	for _, p := range c.replicatedPools() {
		if needed := c.desiredMinSize(p, copies); p.Size != copies || p.MinSize != needed {
			return fmt.Errorf(
				"pool %s has size %d and min_size %d instead of %d and %d",
				p.Name,
				p.Size,
				p.MinSize,
				copies,
				needed,
			)
		}
	}
	return nil
}

// desiredMinSize returns the min_size that a pool should have. A lower value is not raised until all placement groups
// are clean: otherwise the change would block writes on a site with a missing disk.
func (c *cluster) desiredMinSize(p pool, copies int) int {
	for _, g := range c.Placement.Groups {
		if p.MinSize < minSize(copies) && !slices.Contains(strings.Split(g.State, "+"), "clean") {
			return p.MinSize
		}
	}
	return minSize(copies)
}

// checkOSD returns nil if an OSD is up and in.
func (c *cluster) checkOSD(o *osd) error {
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
// its own.
var harmless = []string{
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
		if !slices.Contains(strings.Split(g.State, "+"), "active") {
			return fmt.Errorf("%d placement groups of Ceph are %s", g.Count, g.State)
		}
	}
	return nil
}

// available reports whether the cluster serves all data, possibly with warnings.
func (c *cluster) available() bool { return c.Health.Status != "HEALTH_ERR" && c.reachable() == nil }
