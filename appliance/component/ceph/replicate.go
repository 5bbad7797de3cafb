package ceph

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"roost/appliance/api"
)

// The states of placement groups follow a change with a delay, because OSDs and the manager report periodically.
const (
	reportDelay = 15 * time.Second // until the states can be trusted
	moveDelay   = 6 * time.Second  // between the moves of two pools, which do no harm if they overlap
)

// managedPools returns the replicated pools that have no rule of an operator.
func (c *cluster) managedPools() []pool {
	return slices.DeleteFunc(c.replicatedPools(), func(p pool) bool {
		_, managed := c.Crush.replicationOf(p)
		return !managed
	})
}

// current returns the replication of the best protected pool, which the others follow: a change that has begun is
// completed. Pools that users create and resize count only if Roost has none.
func (p plan) current(c *cluster) (best replication) {
	pools := c.managedPools()
	if slices.ContainsFunc(pools, p.ownsPool) {
		pools = slices.DeleteFunc(pools, func(have pool) bool { return !p.ownsPool(have) })
	}
	if len(pools) == 0 { // all have rules of an operator, and must not be sized as on a new site
		pools = slices.DeleteFunc(c.replicatedPools(), func(have pool) bool { return !p.ownsPool(have) })
	}
	for _, have := range pools {
		r, _ := c.Crush.replicationOf(have)
		if r.copies > best.copies || r.copies == best.copies && r.limit() < best.limit() {
			best = r
		}
	}
	return best
}

// target returns the replication that the pools of a tier should have now.
func (p plan) target(c *cluster) target {
	g := growth{current: p.current(c), copies: p.spec.Copies, hosts: c.storageHosts(), stored: c.stored()}
	hosts := c.tier("", c.Pools).storageHosts()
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
func (c *cluster) resizing(p pool, r replication, trusted bool) (commands [][]string) {
	set := func(name, value string) {
		args := []string{"osd", "pool", "set", p.Name, name, value}
		if value == "1" {
			args = append(args, "--yes-i-really-mean-it") // the configuration asks for one copy
		}
		commands = append(commands, args)
	}
	if p.Size != r.copies {
		// The rule comes first: the old one may have no place for more replicas, or put fewer ones all on one host.
		if have, managed := c.Crush.replicationOf(p); managed && have.perHost != r.perHost {
			set("crush_rule", c.layout(r).ruleName())
		}
		set("size", strconv.Itoa(r.copies))
	} else if needed := minSize(r.copies); p.MinSize > needed ||
		p.MinSize < needed && trusted && c.all("clean") && len(c.pinned()) == 0 {
		set("min_size", strconv.Itoa(needed)) // raising it before all replicas exist would block I/O
	}
	return commands
}

// unmoved returns the pools whose rule puts more replicas on a host than r does.
func (c *cluster) unmoved(r replication) []pool {
	return slices.DeleteFunc(c.managedPools(), func(p pool) bool {
		have, _ := c.Crush.replicationOf(p)
		return replication{r.copies, have.perHost}.limit() <= r.limit()
	})
}

// hasDefaults returns nil if the first pool will get the target replication. Afterwards the loop keeps the defaults.
func (b *reconciler) hasDefaults(ctx context.Context) error {
	c, err := b.clusterStatus(ctx)
	if err != nil || len(c.Pools) > 0 {
		return err
	}
	outdated, err := b.outdatedOptions(ctx, b.options(c))
	if len(outdated) > 0 {
		return fmt.Errorf("option %s is not set yet", sorted(outdated)[0])
	}
	return err
}

// setDefaults creates the rules of the target replications, and sets the defaults for new pools. The caller holds
// poolsMu.
func (b *reconciler) setDefaults(ctx context.Context) (*cluster, error) {
	c, err := b.clusterStatus(ctx)
	if err != nil {
		return nil, err
	}
	for _, tier := range b.tiers(c) {
		if l := tier.layout(b.target(tier).replication); !c.Crush.hasRule(l) {
			if err := b.ensureRule(ctx, l); err != nil {
				return nil, err
			}
			return b.setDefaults(ctx)
		}
	}
	return c, b.setOptions(ctx, b.options(c))
}

// resize sets the defaults, and the number of replicas of all replicated pools. It returns the state before that.
func (b *reconciler) resize(ctx context.Context) (*cluster, error) {
	b.poolsMu.Lock()
	defer b.poolsMu.Unlock()
	c, err := b.setDefaults(ctx)
	if err != nil {
		return nil, err
	}
	var commands [][]string
	for _, tier := range b.tiers(c) {
		r := b.target(tier).replication
		for _, p := range tier.replicatedPools() {
			commands = append(commands, tier.resizing(p, r, b.unchangedFor(c, reportDelay))...)
		}
	}
	if err := b.coordinate(ctx, commands); err != nil || len(commands) == 0 {
		return c, err
	}
	_, err = b.setDefaults(ctx) // of min_size
	return c, err
}

// replicate moves the pools towards the target replication, one at a time. It returns the operation, or nil if none is
// in progress.
func (b *reconciler) replicate(ctx context.Context) (*api.Operation, error) {
	c, err := b.resize(ctx)
	if err != nil {
		return nil, err
	}
	for _, tier := range b.tiers(c) {
		if op, err := b.replicateTier(ctx, tier); op != nil {
			return op, err
		}
	}
	return nil, nil
}

func (b *reconciler) replicateTier(ctx context.Context, c *cluster) (_ *api.Operation, err error) {
	t := b.target(c)
	op := &api.Operation{Kind: "replicate", Subject: name}
	unmoved, pools := c.unmoved(t.replication), len(c.managedPools())
	switch {
	case len(unmoved) > 0:
		op.Step, op.Progress = "moving replicas to different hosts", 100*(pools-len(unmoved))/pools
		if !c.moving() && c.all("active") && b.unchangedFor(c, moveDelay) {
			err = b.change(ctx, "osd", "pool", "set", unmoved[0].Name, "crush_rule", c.layout(t.replication).ruleName())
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
