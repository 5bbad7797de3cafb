package ceph

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The cluster status is cached, because a query costs a Python process. A healthy cluster is polled rarely. One that is
// converging is polled often at first, then with backoff.
const (
	ttlHealthy = 30 * time.Second
	ttlMin     = time.Second
	ttlMax     = 15 * time.Second
)

// ceph runs the ceph program, as the administrator of the cluster unless args name another user. It waits
// for the monitors longer than their election takes.
func (a *Agent) ceph(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	program, all := "ceph", append([]string{"--connect-timeout", "15"}, args...)
	if isFrequent(args) {
		program, all, input = "python3", append([]string{"-I", "-"}, all...), []byte(queryScript)
	}
	out, err := a.Machine.Run(ctx, input, program, all...)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) { // the program was killed
		err = errors.New("no response in time; this host may be overloaded, or the monitors may have no quorum")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot run ceph %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}

//go:embed query.py
var queryScript string

// isFrequent reports whether the arguments of ceph are those of a command that queryScript runs instead.
func isFrequent(args []string) bool {
	if len(args) > 4 && args[0] == "--name" && args[2] == "--keyring" {
		args = args[4:]
	}
	command, isJSON := strings.CutSuffix(strings.Join(args, " "), " --format json")
	polled := []string{
		"status", "osd dump", "osd crush dump", "config dump", "mgr dump", "mon dump", "config-key dump " + ledgerKey,
		"config-key dump " + fullRatioKey, "config-key dump " + nooutKey, "config-key dump " + survivorKey, "df",
	}
	return isJSON && slices.Contains(polled, command) || strings.HasPrefix(command, "osd pool set ") && len(args) == 6
}

// asBootstrap returns arguments that run ceph as client.bootstrap-osd, the user of OSD hosts.
func (a *Agent) asBootstrap(args ...string) []string {
	return append([]string{"--name", userBootstrap, "--keyring",
		filepath.Join("/", a.Root, confDir, "ceph."+userBootstrap+".keyring")}, args...)
}

// asOSD returns arguments that run ceph as one of this host's OSDs, which may change its own weight.
func (a *Agent) asOSD(o *osd, args ...string) []string {
	return append([]string{"--name", osdName(o.ID), "--keyring", filepath.Join("/", a.Root, o.keyringFile())}, args...)
}

// query runs a command and decodes its JSON.
func (a *Agent) query(ctx context.Context, into any, args ...string) error {
	out, err := a.ceph(ctx, nil, append(args, "--format", "json")...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(out, into); err != nil {
		return fmt.Errorf("cannot read the output of ceph %s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// change runs a command that changes where data is stored.
func (a *Agent) change(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := a.ceph(ctx, nil, args...)
	a.invalidate() // even a command that failed may have had its effect
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last.changed = a.Now()
	return err
}

// unchangedFor reports whether a status was read at least d after this host's last change.
func (a *Agent) unchangedFor(c *cluster, d time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return c.at.Sub(a.last.changed) >= d
}

// status is the cached cluster status.
type status struct {
	cluster *cluster      // the last one that was read
	at      time.Time     // when it arrived
	reading chan struct{} // closed when the query in progress ends; nil if there is none
	valid   bool          // it has not been invalidated
	serial  int           // counts invalidations, so that a query that overlaps one is not valid
	healthy bool          // all steps succeeded with it; a cluster without disks is healthy too
	since   time.Time     // when the cluster became unhealthy or was last invalidated
	changed time.Time     // of the last call of change
}

// clusterStatus returns the cluster status, from the cache if it is fresh.
func (a *Agent) clusterStatus(ctx context.Context) (*cluster, error) {
	a.mu.Lock()
	ttl := ttlHealthy
	if !a.last.healthy {
		ttl = min(max(a.Now().Sub(a.last.since)/16, ttlMin), ttlMax)
	}
	a.mu.Unlock()
	return a.recentStatus(ctx, ttl)
}

// recentStatus returns a cluster status that arrived less than maxAge ago. The result must not be modified. Unless
// maxAge is 0, it waits for a query that is in progress, because the steps, the loop and the checks poll together.
func (a *Agent) recentStatus(ctx context.Context, maxAge time.Duration) (*cluster, error) {
	a.mu.Lock()
	fresh := func() bool { return a.last.valid && a.Now().Sub(a.last.at).Abs() < maxAge }
	if reading := a.last.reading; reading != nil && maxAge > 0 && !fresh() {
		a.mu.Unlock()
		select {
		case <-reading:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		a.mu.Lock()
	}
	last, done := a.last, make(chan struct{})
	if fresh() {
		a.mu.Unlock()
		return last.cluster, nil
	}
	a.last.reading = done
	a.mu.Unlock()
	c, err := a.readStatus(ctx, last.cluster)
	a.mu.Lock()
	defer a.mu.Unlock()
	close(done)
	if a.last.reading == done {
		a.last.reading = nil
	}
	if err != nil {
		return nil, err
	}
	if a.last.cluster == nil || !c.at.Before(a.last.cluster.at) {
		a.last.cluster, a.last.valid, a.last.at = c, a.last.serial == last.serial, a.Now()
	}
	return c, nil
}

// readStatus queries the monitors.
func (a *Agent) readStatus(ctx context.Context, previous *cluster) (*cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	query := func(into any, args ...string) error {
		if !a.Placement().Managers.Has(a.ID) {
			args = a.asBootstrap(args...)
		}
		return a.query(ctx, into, args...)
	}
	c := &cluster{at: a.Now()}
	if err := query(c, "status"); err != nil {
		return nil, err
	}
	err := c.readMaps(query, previous)
	if err == nil && len(c.classes()) > 1 {
		err = query(&c.Usage, "df")
	}
	return c, err
}

// readMaps reuses the maps of the previous status if their versions are the same, and queries the others.
func (c *cluster) readMaps(query func(into any, args ...string) error, previous *cluster) error {
	if previous != nil && previous.Epoch > 0 && previous.Epoch == c.Members.Epoch {
		c.osdMap, c.Crush = previous.osdMap, previous.Crush
		return nil
	}
	if err := query(&c.osdMap, "osd", "dump"); err != nil {
		return err
	}
	if previous != nil && previous.CrushVersion > 0 && previous.CrushVersion == c.CrushVersion {
		c.Crush = previous.Crush
		return nil
	}
	return query(&c.Crush, "osd", "crush", "dump")
}

// cachedStatus returns the cached cluster status, or nil if it is stale.
func (a *Agent) cachedStatus() *cluster {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.last.valid || a.Now().Sub(a.last.at) > 2*ttlHealthy {
		return nil
	}
	return a.last.cluster
}

// lastStatus returns the newest cluster status that was read, however old, or nil.
func (a *Agent) lastStatus() *cluster {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last.cluster
}

// recordHealth records the result of the steps.
func (a *Agent) recordHealth(healthy bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.last.healthy && !healthy {
		a.last.since = a.Now()
	}
	a.last.healthy = healthy
}

// invalidate discards the cached status around an action that changes the cluster.
func (a *Agent) invalidate() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last.valid, a.last.healthy, a.last.since = false, false, a.Now()
	a.last.serial++
}

// expire discards the cached status if it is older than maxAge.
func (a *Agent) expire(maxAge time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last.valid = a.last.valid && a.Now().Sub(a.last.at) < maxAge
}
