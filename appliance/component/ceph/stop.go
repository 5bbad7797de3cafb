package ceph

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// stopper asks Ceph whether the daemons of this host may stop.
type stopper struct {
	plan
	client   *cephClient
	cache    *statusCache
	verdicts *stopCache
	Now      func() time.Time
}

const (
	verdictTTL = 10 * time.Minute // for a cluster whose status does not change
	// silenceGrace is how long a restart waits for a cluster that has stopped responding, as it does in an election
	// or to an overloaded host.
	silenceGrace = 10 * time.Minute
)

// stopCache holds Ceph's last verdict on a restart of this host, because each query costs a Python process.
type stopCache struct {
	mu       sync.Mutex // guards the fields below
	verdict  verdict
	status   string // the cluster status that the verdict is for
	at       time.Time
	answered time.Time // when the cluster last responded
}

// verdict is Ceph's answer to whether this host's daemons may stop.
type verdict struct {
	monitorNeeded bool // the other monitors have no quorum
	osdsNeeded    bool // a placement group would become inactive
	inherent      bool // that would also happen with all OSDs up and all replicas recovered
	incomplete    bool // a query failed
}

// Stop reports the effects of a restart of this host on Ceph.
func (a *Agent) Stop(ctx context.Context, c *spec.Config) (api.RestartImpact, error) {
	return a.restartImpact(ctx, c, false)
}

// CheckStop is like Stop, but uses no cached state.
func (a *Agent) CheckStop(ctx context.Context, c *spec.Config) (api.RestartImpact, error) {
	return a.restartImpact(ctx, c, true)
}

func (a *Agent) restartImpact(ctx context.Context, c *spec.Config, current bool) (api.RestartImpact, error) {
	p, err := a.plan(c)
	if err != nil {
		return api.RestartImpact{}, err
	}
	if a.version().holds(p.placement) { // no daemon is running
		return api.RestartImpact{}, nil
	}
	r := a.reconciler(p)
	facts := restartState{monitor: p.hasMonitor, monitors: p.placement.Monitors, imminent: current}
	facts.onlyManager = p.manages && len(p.placement.Managers) == 1
	if facts.creating, err = r.osds.osdsInCreation(ctx); err != nil {
		return api.RestartImpact{}, err
	}
	records, err := r.records.all()
	if err != nil {
		return api.RestartImpact{}, err
	}
	for _, o := range records {
		if o.Created {
			facts.own = append(facts.own, o.ID)
		}
	}
	slices.Sort(facts.own)
	if facts.monitor || len(facts.own) > 0 {
		r.stopper.observeRestart(ctx, &facts, current)
	}
	return facts.effects(), nil
}

// osdsInCreation returns the IDs of the OSDs that are being created on this host.
func (ds *osdDaemons) osdsInCreation(ctx context.Context) (ids []string, err error) {
	units, err := filepath.Glob(ds.path(unitDir + "/ceph-osd-make@*.service"))
	for _, path := range units {
		unit := filepath.Base(path)
		if state, err := ds.Machine.UnitState(ctx, unit); err == nil && state == "activating" {
			ids = append(ids, strings.TrimSuffix(strings.TrimPrefix(unit, "ceph-osd-make@"), ".service"))
		}
	}
	return ids, err
}

// observeRestart adds the cluster's status and verdict.
func (s *stopper) observeRestart(ctx context.Context, facts *restartState, current bool) {
	maxAge := ttlHealthy
	if current {
		maxAge = 0
	}
	status, err := s.cache.recentStatus(ctx, maxAge)
	cache := s.verdicts
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if err != nil { // a cluster that stays unresponsive may be the reason for the restart
		facts.silent = len(facts.monitors) > 1 && s.Now().Sub(cache.answered) < silenceGrace
		return
	}
	facts.cluster, cache.answered = status, s.Now()
	facts.paired, facts.survivor = serversOf(s.plan, status) != nil, isAlone(status, s.node)
	key := fmt.Sprint(s.placement.Revision, facts.own, status.Quorum, status.Members, status.Placement.Groups)
	if current || key != cache.status || s.Now().Sub(cache.at) > verdictTTL {
		cache.verdict, cache.status, cache.at = okToStop(ctx, s.client, s.node, facts), key, s.Now()
	}
	if facts.verdict = cache.verdict; facts.incomplete {
		cache.status, facts.incomplete = "", current // a timeout blocks the restart itself, but not its preparation
	}
}

// okToStop asks Ceph about this host's daemons, with the key that every host has.
func okToStop(ctx context.Context, c *cephClient, node string, facts *restartState) (v verdict) {
	refuses := func(command Command) bool {
		err := c.AsBootstrap().Do(ctx, command)
		busy := isBusy(err)
		v.incomplete = v.incomplete || err != nil && !busy
		return busy
	}
	if facts.monitor && len(facts.monitors) > 2 {
		v.monitorNeeded = refuses(MonitorOKToStop(node))
	}
	if len(facts.own) == 0 {
		return v
	}
	if facts.hasAllOSDs() {
		v.osdsNeeded, v.inherent = true, true
		return v
	}
	var ids []string
	for _, id := range facts.own {
		ids = append(ids, strconv.Itoa(id))
	}
	if refuses(OSDsOKToStop(ids)) {
		groups, err := c.AsBootstrap().Groups(ctx)
		v.osdsNeeded, v.incomplete = err == nil, v.incomplete || err != nil
		v.inherent = err == nil && dependsOn(facts.cluster, facts.own, groups, facts.paired)
	}
	return v
}

// groupMapping is a placement group in the output of ceph pg dump pgs_brief.
type groupMapping struct {
	ID string `json:"pgid"` // POOL.NUMBER
	Up []int  `json:"up"`   // the OSDs that CRUSH selects, without those that are down

	State  string `json:"state"`
	Acting []int  `json:"acting"` // the OSDs that serve it
}

// dependsOn reports whether a placement group has too few replicas without some OSDs, even if all others return and
// recover. paired is whether one server may continue alone.
func dependsOn(c *cluster, osds []int, groups []groupMapping, paired bool) bool {
	down := 0
	for _, m := range c.OSDs {
		if m.Up == 0 && !slices.Contains(osds, m.ID) {
			down++
		}
	}
	for _, p := range c.Pools {
		if paired && slices.ContainsFunc(mirroredPools(c), func(m pool) bool { return m.ID == p.ID }) {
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

// restartState has the inputs that determine whether a Ceph host may restart.
type restartState struct {
	monitor     bool // this host has a monitor
	monitors    api.Instances
	onlyManager bool     // no other host has a manager, a metadata server or a gateway
	own         []int    // IDs of this host's OSDs
	creating    []string // IDs of OSDs that are being created
	cluster     *cluster // nil if it does not respond
	silent      bool     // it has several monitors, and responded within silenceGrace
	imminent    bool     // the restart begins unless it is blocked
	paired      bool     // one of two servers may continue alone
	survivor    bool     // this host does
	verdict
}

func (d restartState) hasAllOSDs() bool {
	return d.cluster != nil && d.cluster.Members.Count <= len(d.own)
}

// effects returns the effects of a restart. It waits only for what time or a repair cures. An outage that follows from
// the placement of monitors and replicas is reported instead.
func (d restartState) effects() (out api.RestartImpact) {
	for _, id := range d.creating {
		out.Wait = append(out.Wait, fmt.Sprintf("Ceph OSD %s is being created on a disk", id))
	}
	if d.silent {
		out.Blockers = append(out.Blockers, "Ceph has stopped responding in the last 10 minutes")
	}
	if d.monitor && len(d.monitors) > 1 && len(d.monitors.Members()) < len(d.monitors) {
		out.Wait = append(out.Wait, "a Ceph monitor is joining or leaving")
	}
	if d.incomplete {
		out.Blockers = append(out.Blockers, "Ceph has not confirmed that this host's daemons may stop")
	}
	if d.monitorNeeded {
		out.Blockers = append(out.Blockers, "Ceph's monitors would lose their quorum")
	}
	recovering := d.cluster != nil && d.cluster.restoresCopies()
	const recovery = "Ceph is restoring missing copies, and this host may have the only copy of some data"
	switch {
	case len(d.own) == 0 || d.hasAllOSDs():
	case d.survivor && !d.cluster.recovered():
		out.Blockers = append(out.Blockers, "this host has the only complete copy of the data in Ceph")
	case d.paired && d.cluster.recovered() && !d.inherent:
		if d.imminent && (d.osdsNeeded || d.survivor) {
			out.Blockers = append(out.Blockers, "Ceph is preparing to continue on the other server")
		}
	case recovering && d.osdsNeeded:
		out.Blockers = append(out.Blockers, recovery)
	case recovering:
		out.Wait = append(out.Wait, recovery)
	case d.osdsNeeded && !d.inherent:
		out.Blockers = append(out.Blockers, "some data in Ceph has too few active copies on other hosts")
	}
	switch {
	case d.monitor && len(d.monitors) < 3 || d.inherent && d.hasAllOSDs():
		out.Stops = append(out.Stops, "Ceph, with all its volumes, files and objects")
		out.Unreachable = append(out.Unreachable, "all data in Ceph")
	case d.inherent:
		const data = "data in Ceph that has too few copies on other hosts"
		out.Stops, out.Unreachable = append(out.Stops, data), append(out.Unreachable, data)
	case d.onlyManager:
		out.Stops = append(out.Stops, "Ceph's metrics, files and objects; its volumes keep working")
	}
	if len(d.own) > 0 {
		out.Stays = append(out.Stays, "all data in Ceph")
	}
	return out
}

// restoresCopies reports whether missing replicas are being recovered (Ceph's documentation, "Placement Group States").
func (c *cluster) restoresCopies() bool {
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
