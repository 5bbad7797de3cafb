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
	if own := slices.DeleteFunc(slices.Clone(pools), func(have pool) bool {
		return !slices.ContainsFunc(p.pools(), func(w poolSpec) bool { return w.name == have.Name })
	}); len(own) > 0 {
		pools = own
	}
	for _, have := range pools {
		r, _ := c.Crush.replicationOf(have)
		if r.copies > best.copies || r.copies == best.copies && r.limit() < best.limit() {
			best = r
		}
	}
	return best
}

// target returns the replication that the pools should have now.
func (p plan) target(c *cluster) target {
	g := growth{current: p.current(c), copies: p.spec.Copies, hosts: c.storageHosts(), stored: c.stored()}
	for _, d := range p.spec.Disks {
		departed := func(gone api.Departure) bool { return gone.Name == d.Host && !gone.Replaced }
		present := func(h storageHost) bool { return h.name == d.Host }
		if d.Host != "" && !d.Gone && !d.Leave && !slices.ContainsFunc(g.hosts, present) &&
			!slices.ContainsFunc(p.placement.Departures, departed) &&
			(d.Host != p.node || !p.alone()) { // the only host creates all OSDs before the pools
			g.awaited = append(g.awaited, d.Host)
		}
	}
	return g.next()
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
			set("crush_rule", ruleName(r.perHost))
		}
		set("size", strconv.Itoa(r.copies))
	} else if needed := minSize(r.copies); p.MinSize > needed || p.MinSize < needed && trusted && c.all("clean") {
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
	outdated, err := b.outdatedOptions(ctx, options(c, b.target(c).replication))
	if len(outdated) > 0 {
		return fmt.Errorf("option %s is not set yet", sorted(outdated)[0])
	}
	return err
}

// setDefaults creates the rule of the target replication, and makes it the default. The caller holds poolsMu.
func (b *reconciler) setDefaults(ctx context.Context) (*cluster, target, error) {
	for {
		c, err := b.clusterStatus(ctx)
		if err != nil {
			return nil, target{}, err
		}
		t := b.target(c)
		if t.perHost == 0 || c.Crush.ruleID(t.perHost) >= 0 {
			return c, t, b.setOptions(ctx, options(c, t.replication))
		}
		if err := b.checkCoordinator(ctx); err != nil {
			return nil, t, err
		}
		if err := b.createRule(ctx, c, t.perHost); err != nil {
			return nil, t, fmt.Errorf("cannot create CRUSH rule %s: %w", ruleName(t.perHost), err)
		}
	}
}

// resize sets the defaults, and the number of replicas of all replicated pools. It returns the state before that.
func (b *reconciler) resize(ctx context.Context) (*cluster, target, error) {
	b.poolsMu.Lock()
	defer b.poolsMu.Unlock()
	c, t, err := b.setDefaults(ctx)
	if err != nil {
		return nil, t, err
	}
	var commands [][]string
	for _, p := range c.replicatedPools() {
		commands = append(commands, c.resizing(p, t.replication, b.unchangedFor(c, reportDelay))...)
	}
	if len(commands) == 0 {
		return c, t, nil
	}
	if err := b.checkCoordinator(ctx); err != nil {
		return nil, t, err
	}
	for _, args := range commands {
		if err := b.change(ctx, args...); err != nil {
			return nil, t, err
		}
	}
	_, _, err = b.setDefaults(ctx) // of min_size
	return c, t, err
}

// replicate moves the pools towards the target replication, one at a time. It returns the operation, or nil if none is
// in progress.
func (b *reconciler) replicate(ctx context.Context) (*api.Operation, error) {
	c, t, err := b.resize(ctx)
	if err != nil {
		return nil, err
	}
	op := &api.Operation{Kind: "replicate", Subject: name}
	unmoved, pools := c.unmoved(t.replication), len(c.managedPools())
	switch {
	case len(unmoved) > 0:
		op.Step, op.Progress = "moving replicas to different hosts", 100*(pools-len(unmoved))/pools
		if !c.moving() && c.all("active") && b.unchangedFor(c, moveDelay) {
			err = b.change(ctx, "osd", "pool", "set", unmoved[0].Name, "crush_rule", ruleName(t.perHost))
		}
	case slices.ContainsFunc(c.replicatedPools(), func(p pool) bool { return p.MinSize < minSize(t.copies) }):
		if op.Step, op.Progress = "creating replicas", c.progress(); c.all("clean") {
			op.Step = "raising min_size"
		}
	default:
		return nil, nil
	}
	return op, err
}
