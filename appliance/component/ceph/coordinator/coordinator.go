package coordinator

import (
	"context"
	"log/slog"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/pool"
)

// Term has the inputs with which a host acts as the coordinator under one plan. Its methods keep a host that has been
// replaced from changing the cluster.
type Term struct {
	plan.Plan
	Client   *client.Client
	Cache    *client.Cache
	Issued   *keystore.Keys
	Programs client.Executor            // runs crushtool
	EpochOf  func(*api.Placement) int64 // returns the site's epoch in which the current placement arrived
	Complete func(api.Isolation)        // reports that the work of a stage is done
	Now      func() time.Time
	Log      *slog.Logger // may be nil
}

// Coordinator has the state of the work that one host does for the entire cluster. Its zero value is ready for use.
// One goroutine calls Reset and runs the parts; the steps and the reports may run beside it.
type Coordinator struct {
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
func (co *Coordinator) Parts(t *Term) []func(context.Context) error {
	if co.handled.revoked == nil {
		co.handled = handled{markedDown: map[string]bool{}, failed: map[string]bool{}, revoked: map[string]bool{}}
	}
	survivor := &survivorKeeper{Term: t, survivor: &co.survivor, poolsMu: &co.pools.poolsMu}
	blocklist := &blocklister{Term: t, markedDown: co.handled.markedDown, failed: co.handled.failed}
	hosts := &hostRemover{Term: t, blocklister: blocklist, revoked: co.handled.revoked, observed: &co.observed}
	replicas := co.replicator(t)
	fullRatio := &fullRatioKeeper{Term: t, fullRatio: &co.fullRatio}
	noout := &nooutKeeper{Term: t, nooutState: &co.noout}
	laggy := &laggyGroups{Term: t, repeered: &co.repeered}
	encryption := &encryptionEnforcer{Term: t, observed: &co.observed}
	return []func(context.Context) error{
		survivor.passSurvivor, hosts.passDepartures, replicas.passClasses, replicas.passReplication,
		fullRatio.passFullRatio, noout.passNoout, laggy.passLaggy, encryption.passEncryption,
	}
}

func (co *Coordinator) replicator(t *Term) *replicator {
	return &replicator{Term: t, state: &co.pools, observed: &co.observed}
}

// Reset discards the observations of a host that does not coordinate, because another one may change the cluster.
func (co *Coordinator) Reset() {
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
func (co *Coordinator) OptionSteps(t *Term) []component.Step {
	if !t.Coordinates {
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
func (co *Coordinator) PoolStep(t *Term) component.Step {
	replicas := co.replicator(t)
	resizing := func(context.Context) bool { // a change of copies interrupts nothing
		c := t.Cache.Last()
		return c != nil && pool.Check(c, pool.Desired(t.Spec)) == nil && c.Available()
	}
	return component.Step{
		Name: "pools", Check: replicas.hasPools, Apply: replicas.ensurePools, Limit: time.Minute, Serves: resizing,
	}
}
