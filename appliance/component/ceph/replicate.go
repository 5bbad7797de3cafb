package ceph

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"roost/appliance/api"
)

// poolState is what the coordinator's steps and its passes share about the pools.
type poolState struct {
	poolsMu sync.Mutex // held while the defaults or sizes of pools change

	optionsMu sync.Mutex        // guards verified
	verified  map[string]string // options that were confirmed in the cluster
}

// replicator gives the pools their rules and their number of replicas, and sets the options that depend on those.
type replicator struct {
	*term
	state    *poolState
	observed *observations
}

// The states of placement groups follow a change with a delay, because OSDs and the manager report periodically.
const (
	reportDelay = 15 * time.Second // until the states can be trusted
	moveDelay   = 6 * time.Second  // between the moves of two pools, which do no harm if they overlap
)

// managedPools returns the replicated pools that have no rule of an operator.
func managedPools(c *cluster) []pool {
	return slices.DeleteFunc(c.replicatedPools(), func(p pool) bool {
		_, managed := replicationOf(c.Crush, p)
		return !managed
	})
}

// currentOf returns the replication of the best protected pool, which the others follow: a change that has begun is
// completed. Pools that users create and resize count only if Roost has none.
func currentOf(p plan, c tier) (best replication) {
	pools := managedPools(c.cluster)
	if slices.ContainsFunc(pools, p.ownsPool) {
		pools = slices.DeleteFunc(pools, func(have pool) bool { return !p.ownsPool(have) })
	}
	if len(pools) == 0 { // all have rules of an operator, and must not be sized as on a new site
		pools = slices.DeleteFunc(c.replicatedPools(), func(have pool) bool { return !p.ownsPool(have) })
	}
	for _, have := range pools {
		r, _ := replicationOf(c.Crush, have)
		if r.copies > best.copies || r.copies == best.copies && r.limit() < best.limit() {
			best = r
		}
	}
	return best
}

// targetOf returns the replication that the pools of a tier should have now.
func targetOf(p plan, c tier) target {
	g := growth{current: currentOf(p, c), copies: p.spec.Copies, hosts: c.storageHosts(), stored: c.stored()}
	hosts := allHosts(c.cluster)
	for _, d := range p.spec.Disks {
		departed := func(gone api.Departure) bool { return gone.Name == d.Host && !gone.Replaced }
		present := func(h storageHost) bool { return h.name == d.Host }
		if d.Host != "" && !d.Gone && !d.Leave && !slices.ContainsFunc(hosts, present) &&
			!slices.ContainsFunc(p.placement.Departures, departed) &&
			(d.Host != p.node || !p.alone()) { // the only host creates all OSDs before the pools
			g.awaited = append(g.awaited, d.Host)
		}
	}
	t := g.next()
	t.short, t.waiting = c.qualify(t.short), c.qualify(t.waiting)
	return t
}

// resizing returns the commands that give a pool its number of replicas. trusted is whether the states of the
// placement groups reflect the last change.
func (t tier) resizing(p pool, r replication, trusted bool) (commands []Command) {
	set := func(name, value string) {
		command := SetPool(p.Name, name, value)
		if value == "1" {
			command = command.Confirmed() // the configuration asks for one copy
		}
		commands = append(commands, command)
	}
	if p.Size != r.copies {
		// The rule comes first: the old one may have no place for more replicas, or put fewer ones all on one host.
		if have, managed := replicationOf(t.Crush, p); managed && have.perHost != r.perHost {
			set("crush_rule", t.layout(r).ruleName())
		}
		set("size", strconv.Itoa(r.copies))
	} else if needed := minSize(r.copies); p.MinSize > needed ||
		p.MinSize < needed && trusted && t.all("clean") && len(t.pinned()) == 0 {
		set("min_size", strconv.Itoa(needed)) // raising it before all replicas exist would block I/O
	}
	return commands
}

// unmoved returns the pools whose rule puts more replicas on a host than r does.
func (t tier) unmoved(r replication) []pool {
	return slices.DeleteFunc(managedPools(t.cluster), func(p pool) bool {
		have, _ := replicationOf(t.Crush, p)
		return replication{r.copies, have.perHost}.limit() <= r.limit()
	})
}

// hasDefaults returns nil if the first pool will get the target replication. Afterwards the loop keeps the defaults.
func (rep *replicator) hasDefaults(ctx context.Context) error {
	c, err := rep.cache.clusterStatus(ctx)
	if err != nil || len(c.Pools) > 0 {
		return err
	}
	outdated, err := rep.outdatedOptions(ctx, desiredOptions(rep.plan, c))
	if len(outdated) > 0 {
		return fmt.Errorf("option %s is not set yet", sorted(outdated)[0])
	}
	return err
}

// setDefaults creates the rules of the target replications, and sets the defaults for new pools. The caller holds
// poolsMu.
func (rep *replicator) setDefaults(ctx context.Context) (*cluster, error) {
	c, err := rep.cache.clusterStatus(ctx)
	if err != nil {
		return nil, err
	}
	for _, tier := range tiersOf(rep.plan, c) {
		if l := tier.layout(targetOf(rep.plan, tier).replication); !hasRule(c.Crush, l) {
			if err := rep.ensureRule(ctx, l); err != nil {
				return nil, err
			}
			return rep.setDefaults(ctx)
		}
	}
	return c, rep.setOptions(ctx, desiredOptions(rep.plan, c))
}

// resize sets the defaults, and the number of replicas of all replicated pools. It returns the state before that.
func (rep *replicator) resize(ctx context.Context) (*cluster, error) {
	rep.state.poolsMu.Lock()
	defer rep.state.poolsMu.Unlock()
	c, err := rep.setDefaults(ctx)
	if err != nil {
		return nil, err
	}
	var commands []Command
	for _, tier := range tiersOf(rep.plan, c) {
		r := targetOf(rep.plan, tier).replication
		for _, p := range tier.replicatedPools() {
			commands = append(commands, tier.resizing(p, r, rep.cache.unchangedFor(c, reportDelay))...)
		}
	}
	if err := rep.coordinate(ctx, commands); err != nil || len(commands) == 0 {
		return c, err
	}
	_, err = rep.setDefaults(ctx) // of min_size
	return c, err
}

// replicate moves the pools towards the target replication, one at a time. It returns the operation, or nil if none is
// in progress.
func (rep *replicator) replicate(ctx context.Context) (*api.Operation, error) {
	c, err := rep.resize(ctx)
	if err != nil {
		return nil, err
	}
	for _, tier := range tiersOf(rep.plan, c) {
		if op, err := rep.replicateTier(ctx, tier); op != nil {
			return op, err
		}
	}
	return nil, nil
}

func (rep *replicator) replicateTier(ctx context.Context, c tier) (_ *api.Operation, err error) {
	t := targetOf(rep.plan, c)
	op := &api.Operation{Kind: "replicate", Subject: name}
	unmoved, pools := c.unmoved(t.replication), len(managedPools(c.cluster))
	switch {
	case len(unmoved) > 0:
		op.Step, op.Progress = "moving replicas to different hosts", 100*(pools-len(unmoved))/pools
		if !c.moving() && c.all("active") && rep.cache.unchangedFor(c.cluster, moveDelay) {
			err = rep.cache.change(ctx, SetPool(unmoved[0].Name, "crush_rule", c.layout(t.replication).ruleName()))
		}
	case len(c.pinned()) > 0: // min_size is low on purpose, and an alarm has the progress
		return nil, nil
	case slices.ContainsFunc(c.replicatedPools(), func(p pool) bool { return p.MinSize < minSize(t.copies) }):
		if op.Step, op.Progress = "creating replicas", c.progress(); c.all("clean") {
			op.Step = "raising min_size"
		}
	default:
		return nil, nil
	}
	return op, err
}
