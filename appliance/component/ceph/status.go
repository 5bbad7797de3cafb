package ceph

import (
	"context"
	"sync"
	"time"
)

// statusCache has the last status of the cluster, which the steps, the loops and the health checks share.
type statusCache struct {
	Client  *cephClient
	IsAdmin func() bool // reports whether this host has the key of client.admin
	Now     func() time.Time

	mu   sync.Mutex // guards last
	last status
}

// The cluster status is cached, because a query costs a Python process. A healthy cluster is polled rarely. One that is
// converging is polled often at first, then with backoff.
const (
	ttlHealthy = 30 * time.Second
	ttlMin     = time.Second
	ttlMax     = 15 * time.Second
)

// change runs a command that changes where data is stored.
func (sc *statusCache) change(ctx context.Context, command Command) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := sc.Client.Do(ctx, command)
	sc.invalidate() // even a command that failed may have had its effect
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.last.changed = sc.Now()
	return err
}

// unchangedFor reports whether a status was read at least d after this host's last change.
func (sc *statusCache) unchangedFor(c *cluster, d time.Duration) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return c.at.Sub(sc.last.changed) >= d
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
func (sc *statusCache) clusterStatus(ctx context.Context) (*cluster, error) {
	sc.mu.Lock()
	ttl := ttlHealthy
	if !sc.last.healthy {
		ttl = min(max(sc.Now().Sub(sc.last.since)/16, ttlMin), ttlMax)
	}
	sc.mu.Unlock()
	return sc.recentStatus(ctx, ttl)
}

// recentStatus returns a cluster status that arrived less than maxAge ago. The result must not be modified. Unless
// maxAge is 0, it waits for a query that is in progress, because the steps, the loop and the checks poll together.
func (sc *statusCache) recentStatus(ctx context.Context, maxAge time.Duration) (*cluster, error) {
	sc.mu.Lock()
	fresh := func() bool { return sc.last.valid && sc.Now().Sub(sc.last.at).Abs() < maxAge }
	if reading := sc.last.reading; reading != nil && maxAge > 0 && !fresh() {
		sc.mu.Unlock()
		select {
		case <-reading:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		sc.mu.Lock()
	}
	last, done := sc.last, make(chan struct{})
	if fresh() {
		sc.mu.Unlock()
		return last.cluster, nil
	}
	sc.last.reading = done
	sc.mu.Unlock()
	c, err := sc.readStatus(ctx, last.cluster)
	sc.mu.Lock()
	defer sc.mu.Unlock()
	close(done)
	if sc.last.reading == done {
		sc.last.reading = nil
	}
	if err != nil {
		return nil, err
	}
	if sc.last.cluster == nil || !c.at.Before(sc.last.cluster.at) {
		sc.last.cluster, sc.last.valid, sc.last.at = c, sc.last.serial == last.serial, sc.Now()
	}
	return c, nil
}

// readStatus queries the monitors.
func (sc *statusCache) readStatus(ctx context.Context, previous *cluster) (*cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	reader := sc.Client
	if !sc.IsAdmin() {
		reader = reader.AsBootstrap()
	}
	c := &cluster{at: sc.Now()}
	if err := reader.query(ctx, c, "status"); err != nil {
		return nil, err
	}
	err := c.readMaps(ctx, reader, previous)
	if err == nil && len(c.classes()) > 1 {
		err = reader.query(ctx, &c.Usage, "df")
	}
	return c, err
}

// readMaps reuses the maps of the previous status if their versions are the same, and queries the others.
func (c *cluster) readMaps(ctx context.Context, reader *cephClient, previous *cluster) error {
	if previous != nil && previous.Epoch > 0 && previous.Epoch == c.Members.Epoch {
		c.osdMap, c.Crush = previous.osdMap, previous.Crush
		return nil
	}
	if err := reader.query(ctx, &c.osdMap, "osd", "dump"); err != nil {
		return err
	}
	if previous != nil && previous.CrushVersion > 0 && previous.CrushVersion == c.CrushVersion {
		c.Crush = previous.Crush
		return nil
	}
	return reader.query(ctx, &c.Crush, "osd", "crush", "dump")
}

// cachedStatus returns the cached cluster status, or nil if it is stale.
func (sc *statusCache) cachedStatus() *cluster {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if !sc.last.valid || sc.Now().Sub(sc.last.at) > 2*ttlHealthy {
		return nil
	}
	return sc.last.cluster
}

// lastStatus returns the newest cluster status that was read, however old, or nil.
func (sc *statusCache) lastStatus() *cluster {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return sc.last.cluster
}

// recordHealth records the result of the steps.
func (sc *statusCache) recordHealth(healthy bool) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.last.healthy && !healthy {
		sc.last.since = sc.Now()
	}
	sc.last.healthy = healthy
}

// invalidate discards the cached status around an action that changes the cluster.
func (sc *statusCache) invalidate() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.last.valid, sc.last.healthy, sc.last.since = false, false, sc.Now()
	sc.last.serial++
}

// expire discards the cached status if it is older than maxAge.
func (sc *statusCache) expire(maxAge time.Duration) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.last.valid = sc.last.valid && sc.Now().Sub(sc.last.at) < maxAge
}
