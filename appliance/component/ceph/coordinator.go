package ceph

import (
	"context"
	"log/slog"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

// term has the inputs with which a host acts as the coordinator under one plan. Its methods keep a host that has been
// replaced from changing the cluster.
type term struct {
	plan
	client   *cephClient
	cache    *statusCache
	issued   *issuedKeys
	Programs executor                   // runs crushtool
	EpochOf  func(*api.Placement) int64 // returns the site's epoch in which the current placement arrived
	Complete func(api.Isolation)        // reports that the work of a stage is done
	Now      func() time.Time
	Log      *slog.Logger // may be nil
}

// coordinator has the state of the work that one host does for the entire cluster. Its zero value is ready for use.
// One goroutine calls Reset and runs the parts; the steps and the reports may run beside it.
type coordinator struct {
	survivor  survivorState
	fullRatio fullRatioState // the state that was last reconciled
	noout     string         // the OSDs whose flags were last reconciled
	repeered  time.Time      // last markdown by [laggyGroups.passLaggy]
	handled   handled

	pools    poolState
	observed observations
}

// handled has the actions that are taken only once until the daemon restarts.
type handled struct {
	markedDown map[string]bool // fences whose OSDs have been marked down
	failed     map[string]bool // fences whose manager has been replaced
	revoked    map[string]bool // IDs of the hosts whose users have been removed
}

// Parts returns the parts of one pass, in the order in which they must run.
func (co *coordinator) Parts(t *term) []func(context.Context) error {
	if co.handled.revoked == nil {
		co.handled = handled{markedDown: map[string]bool{}, failed: map[string]bool{}, revoked: map[string]bool{}}
	}
	survivor := &survivorKeeper{term: t, survivor: &co.survivor, poolsMu: &co.pools.poolsMu}
	blocklist := &blocklister{term: t, markedDown: co.handled.markedDown, failed: co.handled.failed}
	hosts := &hostRemover{term: t, blocklister: blocklist, revoked: co.handled.revoked, observed: &co.observed}
	replicas := co.replicator(t)
	fullRatio := &fullRatioKeeper{term: t, fullRatio: &co.fullRatio}
	noout := &nooutKeeper{term: t, nooutState: &co.noout}
	laggy := &laggyGroups{term: t, repeered: &co.repeered}
	encryption := &encryptionEnforcer{term: t, observed: &co.observed}
	return []func(context.Context) error{
		survivor.passSurvivor, hosts.passDepartures, replicas.passClasses, replicas.passReplication,
		fullRatio.passFullRatio, noout.passNoout, laggy.passLaggy, encryption.passEncryption,
	}
}

func (co *coordinator) replicator(t *term) *replicator {
	return &replicator{term: t, state: &co.pools, observed: &co.observed}
}

// Reset discards the observations of a host that does not coordinate, because another one may change the cluster.
func (co *coordinator) Reset() {
	co.pools.optionsMu.Lock()
	co.pools.verified = nil
	co.pools.optionsMu.Unlock()
	co.fullRatio = fullRatioState{}
	co.noout = ""
	co.survivor = survivorState{}
	co.observed.update(func() {
		co.observed.summary = api.DataStatus{}
		co.observed.replicating = nil
		co.observed.departures = departures{}
		co.observed.encryption = encryptionState{}
	})
}

// OptionSteps returns the steps that precede the start of a manager's daemons, once the monitors respond.
func (co *coordinator) OptionSteps(t *term) []component.Step {
	if !t.coordinates {
		return nil
	}
	replicas := co.replicator(t)
	return []component.Step{{Name: "options", Check: replicas.hasDefaults, Apply: func(ctx context.Context) error {
		co.pools.poolsMu.Lock()
		defer co.pools.poolsMu.Unlock()
		_, err := replicas.setDefaults(ctx)
		return err
	}, Limit: time.Minute}}
}

// PoolStep returns the step that creates the pools, and gives them their number of replicas.
func (co *coordinator) PoolStep(t *term) component.Step {
	replicas := co.replicator(t)
	resizing := func(context.Context) bool { // a change of copies interrupts nothing
		c := t.cache.lastStatus()
		return c != nil && checkPools(c, t.pools()) == nil && c.available()
	}
	return component.Step{
		Name: "pools", Check: replicas.hasPools, Apply: replicas.ensurePools, Limit: time.Minute, Serves: resizing,
	}
}
