package client

import (
	"context"
	"sync"
	"time"
)

// The cluster status is cached, because a query costs a Python process. A healthy cluster is polled rarely. One that is
// converging is polled often at first, then with backoff.
const (
	HealthyTTL = 30 * time.Second
	minTTL     = time.Second
	MaxTTL     = 15 * time.Second
)

// ReportDelay is the time after a change until the states of placement groups can be trusted. They follow it with a
// delay, because OSDs and the manager report periodically.
const ReportDelay = 15 * time.Second

// Cache has the last status of the cluster, which the steps, the loops and the health checks share.
type Cache struct {
	Client  *Client
	IsAdmin func() bool // reports whether this host has the key of client.admin
	Now     func() time.Time

	mu   sync.Mutex // guards last
	last cacheState
}

// Change runs a command that changes where data is stored.
func (sc *Cache) Change(ctx context.Context, command Command) error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	err := sc.Client.Do(ctx, command)
	sc.Invalidate() // even a command that failed may have had its effect
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.last.changed = sc.Now()
	return err
}

// UnchangedFor reports whether a status was read at least d after this host's last change.
func (sc *Cache) UnchangedFor(c *Status, d time.Duration) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return c.At.Sub(sc.last.changed) >= d
}

// cacheState is the cached cluster status.
type cacheState struct {
	cluster *Status       // the last one that was read
	at      time.Time     // time at which it arrived
	reading chan struct{} // closed when the query in progress ends; nil if there is none
	valid   bool          // the status has not been invalidated
	serial  int           // counts invalidations, so that a query that overlaps one is not valid
	healthy bool          // all steps succeeded with it; a cluster without disks is healthy too
	since   time.Time     // time at which the cluster became unhealthy or was last invalidated
	changed time.Time     // time of the last call of Change
}

// Status returns the cluster status, from the cache if it is fresh.
func (sc *Cache) Status(ctx context.Context) (*Status, error) {
	sc.mu.Lock()
	ttl := HealthyTTL
	if !sc.last.healthy {
		ttl = min(max(sc.Now().Sub(sc.last.since)/16, minTTL), MaxTTL)
	}
	sc.mu.Unlock()
	return sc.Recent(ctx, ttl)
}

// Recent returns a cluster status that arrived less than maxAge ago. The result must not be modified. Unless
// maxAge is 0, it waits for a query that is in progress, because the steps, the loop and the checks poll together.
func (sc *Cache) Recent(ctx context.Context, maxAge time.Duration) (*Status, error) {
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
	last := sc.last
	done := make(chan struct{})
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
	if sc.last.cluster == nil || !c.At.Before(sc.last.cluster.At) {
		sc.last.cluster = c
		sc.last.valid = sc.last.serial == last.serial
		sc.last.at = sc.Now()
	}
	return c, nil
}

// readStatus queries the monitors.
func (sc *Cache) readStatus(ctx context.Context, previous *Status) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*RequestTimeout)
	defer cancel()
	reader := sc.Client
	if !sc.IsAdmin() {
		reader = reader.AsBootstrap()
	}
	c := &Status{At: sc.Now()}
	if err := reader.query(ctx, c, "status"); err != nil {
		return nil, err
	}
	err := c.readMaps(ctx, reader, previous)
	if err == nil && len(c.Classes()) > 1 {
		err = reader.query(ctx, &c.Usage, "df")
	}
	return c, err
}

// readMaps reuses the maps of the previous status if their versions are the same, and queries the others.
func (c *Status) readMaps(ctx context.Context, reader *Client, previous *Status) error {
	if previous != nil && previous.Epoch > 0 && previous.Epoch == c.Members.Epoch {
		c.OSDMap = previous.OSDMap
		c.Crush = previous.Crush
		return nil
	}
	if err := reader.query(ctx, &c.OSDMap, "osd", "dump"); err != nil {
		return err
	}
	if previous != nil && previous.CrushVersion > 0 && previous.CrushVersion == c.CrushVersion {
		c.Crush = previous.Crush
		return nil
	}
	return reader.query(ctx, &c.Crush, "osd", "crush", "dump")
}

// Cached returns the cached cluster status, or nil if it is stale.
func (sc *Cache) Cached() *Status {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if !sc.last.valid || sc.Now().Sub(sc.last.at) > 2*HealthyTTL {
		return nil
	}
	return sc.last.cluster
}

// Last returns the newest cluster status that was read, however old, or nil.
func (sc *Cache) Last() *Status {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return sc.last.cluster
}

// RecordHealth records the result of the steps.
func (sc *Cache) RecordHealth(healthy bool) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.last.healthy && !healthy {
		sc.last.since = sc.Now()
	}
	sc.last.healthy = healthy
}

// Invalidate discards the cached status around an action that changes the cluster.
func (sc *Cache) Invalidate() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.last.valid = false
	sc.last.healthy = false
	sc.last.since = sc.Now()
	sc.last.serial++
}

// Expire discards the cached status if it is older than maxAge.
func (sc *Cache) Expire(maxAge time.Duration) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.last.valid = sc.last.valid && sc.Now().Sub(sc.last.at) < maxAge
}

// Available reports whether all data can be read and written, even if the cluster is not healthy.
func (sc *Cache) Available(ctx context.Context) bool {
	c, err := sc.Status(ctx)
	return err == nil && c.Available()
}
