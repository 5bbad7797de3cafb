package restart

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
)

const (
	verdictTTL = 10 * time.Minute // lifetime of a verdict while the cluster's status does not change
	// silenceGrace is how long a restart waits for a cluster that has stopped responding, as it does in an election
	// or to an overloaded host.
	silenceGrace = 10 * time.Minute
)

// Checker asks Ceph whether the daemons of this host may stop.
type Checker struct {
	plan.Plan
	Client   *client.Client
	Cache    *client.Cache
	Verdicts *Verdicts
	Now      func() time.Time
}

// Verdicts holds Ceph's last verdict on a restart of this host, because each query costs a Python process.
type Verdicts struct {
	mu       sync.Mutex // guards the fields below
	verdict  verdict
	status   string // the cluster status that the verdict is for
	at       time.Time
	answered time.Time // time at which the cluster last responded
}

// verdict is Ceph's answer to whether this host's daemons may stop.
type verdict struct {
	monitorNeeded bool // the other monitors have no quorum
	OSDsNeeded    bool // a placement group would become inactive
	Inherent      bool // the outage would also happen with all OSDs up and all replicas recovered
	Incomplete    bool // a query failed
}

// Observe adds the cluster's status and verdict.
func (s *Checker) Observe(ctx context.Context, facts *State, current bool) {
	maxAge := client.HealthyTTL
	if current {
		maxAge = 0
	}
	status, err := s.Cache.Recent(ctx, maxAge)
	cache := s.Verdicts
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if err != nil { // a cluster that stays unresponsive may be the reason for the restart
		facts.silent = len(facts.Monitors) > 1 && s.Now().Sub(cache.answered) < silenceGrace
		return
	}
	facts.Cluster = status
	cache.answered = s.Now()
	facts.paired = replication.ServersOf(s.Plan, status) != nil
	facts.survivor = replication.IsAlone(status, s.Node)
	key := fmt.Sprint(s.Placement.Revision, facts.Own, status.Quorum, status.Members, status.Placement.Groups)
	if current || key != cache.status || s.Now().Sub(cache.at) > verdictTTL {
		cache.verdict = OkToStop(ctx, s.Client, s.Node, facts)
		cache.status = key
		cache.at = s.Now()
	}
	facts.verdict = cache.verdict
	if facts.Incomplete {
		// A timeout blocks the restart itself, but not its preparation.
		cache.status = ""
		facts.Incomplete = current
	}
}

// OkToStop asks Ceph about this host's daemons, with the key that every host has.
func OkToStop(ctx context.Context, c *client.Client, node string, facts *State) (v verdict) {
	refuses := func(command client.Command) bool {
		err := c.AsBootstrap().Do(ctx, command)
		busy := client.IsBusy(err)
		v.Incomplete = v.Incomplete || err != nil && !busy
		return busy
	}
	if facts.Monitor && len(facts.Monitors) > 2 {
		v.monitorNeeded = refuses(client.MonitorOKToStop(node))
	}
	if len(facts.Own) == 0 {
		return v
	}
	if facts.hasAllOSDs() {
		v.OSDsNeeded = true
		v.Inherent = true
		return v
	}
	var ids []string
	for _, id := range facts.Own {
		ids = append(ids, strconv.Itoa(id))
	}
	if refuses(client.OSDsOKToStop(ids)) {
		groups, err := c.AsBootstrap().Groups(ctx)
		v.OSDsNeeded = err == nil
		v.Incomplete = v.Incomplete || err != nil
		v.Inherent = err == nil && dependsOn(facts.Cluster, facts.Own, groups, facts.paired)
	}
	return v
}

// dependsOn reports whether a placement group has too few replicas without some OSDs, even if all others return and
// recover. paired is whether one server may continue alone.
func dependsOn(c *client.Status, osds []int, groups []client.Group, paired bool) bool {
	down := 0
	for _, m := range c.OSDs {
		if m.Up == 0 && !slices.Contains(osds, m.ID) {
			down++
		}
	}
	for _, p := range c.Pools {
		if paired && slices.ContainsFunc(replication.MirroredPools(c),
			func(m client.Pool) bool { return m.ID == p.ID }) {
			p.MinSize = 1
		}
		prefix := strconv.Itoa(p.ID) + "."
		for _, g := range groups {
			if !strings.HasPrefix(g.ID, prefix) {
				continue
			}
			own := 0
			for _, id := range g.Up {
				if slices.Contains(osds, id) {
					own++
				}
			}
			if own > 0 && min(p.Size, len(g.Up)+down)-own < p.MinSize {
				return true
			}
		}
	}
	return false
}
