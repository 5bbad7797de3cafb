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

// cluster is what the cluster says of itself: ceph status and ceph osd dump.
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

	Files struct { // systems
		ID      int `json:"id"` // of one; 0: there is none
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

// healthCheck is something that the cluster warns of.
type healthCheck struct {
	Severity string `json:"severity"` // HEALTH_WARN or HEALTH_ERR
	Summary  struct {
		Message string `json:"message"`
	} `json:"summary"`
	Muted bool `json:"muted"` // somebody does not want to hear of it
}

// member is an OSD as the cluster sees it.
type member struct {
	ID   int    `json:"osd"`
	UUID string `json:"uuid"`
	Up   int    `json:"up"`
	In   int    `json:"in"`

	UpFrom int      `json:"up_from"` // epoch of its last boot
	State  []string `json:"state"`
}

// pool is a pool as it is.
type pool struct {
	Name         string                    `json:"pool_name"`
	Type         int                       `json:"type"`
	Size         int                       `json:"size"`
	MinSize      int                       `json:"min_size"`
	Applications map[string]map[string]any `json:"application_metadata"`
}

// erasure is the type of a pool with an erasure code (pg_pool_t in src/osd/osd_types.h).
const erasure = 3

// poolSpec is a pool as it is to be made.
type poolSpec struct {
	name        string
	application string // rbd, cephfs or rgw
	groups      int    // placement groups that it has at the least; Ceph's own number when 0
}

// For how long an answer of the cluster is taken for granted: asking costs two processes of Python. A healthy cluster
// is asked rarely; one that is about to be is asked often, and ever less so the longer it takes.
const (
	restHealthy = 30 * time.Second
	restLeast   = time.Second
	restMost    = 15 * time.Second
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
		return fmt.Errorf("cannot read Ceph's answer to %s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// status is the last answer of the cluster.
type status struct {
	cluster *cluster
	at      time.Time
	healthy bool      // the bring-up came to its end with it; a cluster without disks is healthy, too
	since   time.Time // when it was not healthy, or something was done about it
}

// dataAccess is the last answer to a host that has disks and no monitor.
type dataAccess struct {
	at    time.Time
	works bool // all data can be read and written
}

// fresh reports whether the answer is recent enough.
func (s *status) fresh(now time.Time) bool {
	rest := restHealthy
	if !s.healthy {
		rest = min(max(now.Sub(s.since)/16, restLeast), restMost)
	}
	return s.cluster != nil && now.Sub(s.at) < rest
}

// see returns the recent state of the cluster.
func (h *Host) see(ctx context.Context) (*cluster, error) {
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

// settle records at the end of the steps whether the cluster is healthy.
func (h *Host) settle(healthy bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.last.healthy && !healthy {
		h.last.since = h.Now()
	}
	h.last.healthy = healthy
}

// changed discards the last answer before an action that changes the cluster.
func (h *Host) changed() {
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

// managed returns nil if a manager is active and serves metrics (Prometheus) at an address.
func (c *cluster) managed(address netip.Addr) error {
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

// copied returns the replicated pools. People may have created erasure-coded ones beside them.
func (c *cluster) copied() []pool {
	return slices.DeleteFunc(slices.Clone(c.Pools), func(p pool) bool { return p.Type == erasure })
}

// pooled returns nil if the pools exist, each with its application, and replicated pools have the configured number of
// copies.
func (c *cluster) pooled(specs []poolSpec, copies int) error {
	for _, w := range specs {
		i := slices.IndexFunc(c.Pools, func(p pool) bool { return p.Name == w.name })
		if i < 0 {
			return fmt.Errorf("pool %s does not exist yet", w.name)
		}
		if _, ok := c.Pools[i].Applications[w.application]; !ok {
			return fmt.Errorf("application %[2]s is not enabled on pool %[1]s yet", w.name, w.application)
		}
	}
	for _, p := range c.copied() {
		if needed := c.leastOf(p, copies); p.Size != copies || p.MinSize != needed {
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

// leastOf returns the min_size that a pool should have. A lower one is not raised until all data has all of its
// copies: otherwise the change would block writes on a site with a missing disk.
func (c *cluster) leastOf(p pool, copies int) int {
	for _, g := range c.Placement.Groups {
		if p.MinSize < least(copies) && !slices.Contains(strings.Split(g.State, "+"), "clean") {
			return p.MinSize
		}
	}
	return least(copies)
}

// serves returns nil if an OSD is up and in.
func (c *cluster) serves(o *osd) error {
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

// harmless are warnings that do not affect service. Slow heartbeats between OSDs are a sign of a busy host or network,
// and are reported for up to 15 minutes. Overdue scrubs are normal after a week or two without power; Ceph catches up
// by itself.
var harmless = []string{
	"OSD_SLOW_PING_TIME_BACK",
	"OSD_SLOW_PING_TIME_FRONT",
	"PG_NOT_DEEP_SCRUBBED",
	"PG_NOT_SCRUBBED",
}

// healthy returns nil if the cluster has no warnings but harmless ones, and all data is reachable.
func (c *cluster) healthy() error {
	var why []string
	for _, name := range sorted(c.Health.Checks) {
		if !slices.Contains(harmless, name) {
			why = append(why, fmt.Sprintf("%s (%s)", c.Health.Checks[name].Summary.Message, name))
		}
	}
	if c.Health.Status != "HEALTH_OK" && (len(why) > 0 || len(c.Health.Checks) == 0) {
		return fmt.Errorf("health of Ceph is %s: %s; see 'ceph health detail'", c.Health.Status,
			strings.Join(why, "; "))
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

// works reports whether the cluster serves all data, possibly with warnings.
func (c *cluster) works() bool { return c.Health.Status != "HEALTH_ERR" && c.reachable() == nil }
