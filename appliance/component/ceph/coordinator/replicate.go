package coordinator

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/replication"
)

// moveDelay is the time between the moves of two pools, which do no harm if they overlap.
const moveDelay = 6 * time.Second

// poolState is what the coordinator's steps and its passes share about the pools.
type poolState struct {
	poolsMu sync.Mutex // held while the defaults or sizes of pools change

	optionsMu sync.Mutex        // guards verified
	verified  map[string]string // options that were confirmed in the cluster
}

// replicator gives the pools their rules and their number of replicas, and sets the options that depend on those.
type replicator struct {
	*Term
	state    *poolState
	observed *observations
}

// hasDefaults returns nil if the first pool will get the target replication. Afterwards the loop keeps the defaults.
func (rep *replicator) hasDefaults(ctx context.Context) error {
	c, err := rep.Cache.Status(ctx)
	if err != nil || len(c.Pools) > 0 {
		return err
	}
	outdated, err := rep.outdatedOptions(ctx, desiredOptions(rep.Plan, c))
	if len(outdated) > 0 {
		return fmt.Errorf("option %s is not set yet", slices.Sorted(maps.Keys(outdated))[0])
	}
	return err
}

// setDefaults creates the rules of the target replications, and sets the defaults for new pools. The caller holds
// poolsMu.
func (rep *replicator) setDefaults(ctx context.Context) (*client.Status, error) {
	c, err := rep.Cache.Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, tier := range replication.TiersOf(rep.Plan, c) {
		if l := tier.Layout(replication.TargetOf(rep.Plan, tier).Scheme); !replication.HasRule(c.Crush, l) {
			if err := rep.ensureRule(ctx, l); err != nil {
				return nil, err
			}
			return rep.setDefaults(ctx)
		}
	}
	return c, rep.setOptions(ctx, desiredOptions(rep.Plan, c))
}

// resize sets the defaults, and the number of replicas of all replicated pools. It returns the state before that.
func (rep *replicator) resize(ctx context.Context) (*client.Status, error) {
	rep.state.poolsMu.Lock()
	defer rep.state.poolsMu.Unlock()
	c, err := rep.setDefaults(ctx)
	if err != nil {
		return nil, err
	}
	var commands []client.Command
	for _, tier := range replication.TiersOf(rep.Plan, c) {
		r := replication.TargetOf(rep.Plan, tier).Scheme
		for _, p := range tier.ReplicatedPools() {
			commands = append(commands, tier.Resizing(p, r, rep.Cache.UnchangedFor(c, client.ReportDelay))...)
		}
	}
	if err := rep.coordinate(ctx, commands); err != nil || len(commands) == 0 {
		return c, err
	}
	_, err = rep.setDefaults(ctx) // sets the default of min_size
	return c, err
}

// replicate moves the pools towards the target replication, one at a time. It returns the operation, or nil if none is
// in progress.
func (rep *replicator) replicate(ctx context.Context) (*api.Operation, error) {
	c, err := rep.resize(ctx)
	if err != nil {
		return nil, err
	}
	for _, tier := range replication.TiersOf(rep.Plan, c) {
		if op, err := rep.replicateTier(ctx, tier); op != nil {
			return op, err
		}
	}
	return nil, nil
}

func (rep *replicator) replicateTier(ctx context.Context, c replication.Tier) (_ *api.Operation, err error) {
	t := replication.TargetOf(rep.Plan, c)
	op := &api.Operation{Kind: "replicate", Subject: api.Ceph}
	unmoved := c.Unmoved(t.Scheme)
	pools := len(replication.ManagedPools(c.Status))
	switch {
	case len(unmoved) > 0:
		op.Step = "moving replicas to different hosts"
		op.Progress = 100 * (pools - len(unmoved)) / pools
		if !c.Moving() && c.AllGroups("active") && rep.Cache.UnchangedFor(c.Status, moveDelay) {
			err = rep.Cache.Change(ctx, client.SetPool(unmoved[0].Name, "crush_rule", c.Layout(t.Scheme).RuleName()))
		}
	case len(c.Pinned()) > 0: // min_size is low on purpose, and an alarm has the progress
		return nil, nil
	case slices.ContainsFunc(c.ReplicatedPools(),
		func(p client.Pool) bool { return p.MinSize < replication.MinSize(t.Copies) }):
		op.Step = "creating replicas"
		op.Progress = c.Progress()
		if c.AllGroups("clean") {
			op.Step = "raising min_size"
		}
	default:
		return nil, nil
	}
	return op, err
}

func (rep *replicator) passReplication(ctx context.Context) error {
	op, err := rep.replicate(ctx)
	c := rep.Cache.Cached()
	if c == nil && err == nil {
		c, err = rep.Cache.Status(ctx)
	}
	if c == nil {
		rep.observed.update(func() { rep.observed.summary.Clean = false }) // the rest is the last known state
		return err
	}
	trusted := rep.Cache.UnchangedFor(c, client.ReportDelay)
	rep.observed.update(func() {
		rep.observed.summary = summarize(rep.Plan, c, rep.observed.summary, trusted)
		// The last pool is still moving, or the states do not show it yet.
		if op == nil && rep.observed.replicating != nil && (!trusted || c.Moving() || err != nil) {
			op = &api.Operation{Kind: "replicate", Subject: api.Ceph, Step: "verifying the replicas",
				Progress: c.Progress()}
		}
		rep.observed.replicating = op
	})
	return err
}

// passClasses moves all pools to their classes at once. Until then they would spread to new disks of other classes,
// and Ceph's autoscaler ignores pools whose rules overlap.
func (rep *replicator) passClasses(ctx context.Context) error {
	if rep.Spec.DeviceClass == "" {
		return nil
	}
	rep.state.poolsMu.Lock()
	defer rep.state.poolsMu.Unlock()
	c, err := rep.Cache.Status(ctx)
	if err != nil || c.AnyGroup("unknown") { // the sizes of such groups are not counted
		return err
	}
	moves, _ := replication.ClassMoves(rep.Plan, c) // an alarm reports the others
	var commands []client.Command
	for _, pool := range slices.Sorted(maps.Keys(moves)) {
		if err := rep.ensureRule(ctx, moves[pool]); err != nil {
			return err
		}
		commands = append(commands, client.SetPool(pool, "crush_rule", moves[pool].RuleName()))
	}
	if len(moves) > 0 { // passReplication reports it until the data has moved
		rep.observed.update(func() {
			rep.observed.replicating = &api.Operation{Kind: "replicate", Subject: api.Ceph, Step: "changing classes"}
		})
	}
	return rep.coordinate(ctx, commands)
}
