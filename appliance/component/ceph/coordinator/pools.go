package coordinator

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/component/ceph/replication"
)

func (rep *replicator) hasPools(ctx context.Context) error {
	c, err := rep.Cache.Status(ctx)
	if err != nil {
		return err
	}
	if err := pool.Check(c, pool.Desired(rep.Spec)); err != nil {
		return err
	}
	for _, tier := range replication.TiersOf(rep.Plan, c) {
		t := replication.TargetOf(rep.Plan, tier)
		for _, p := range tier.ReplicatedPools() {
			if p.Size != t.Copies { // the loop changes rules and min_size, which wait for the data
				return fmt.Errorf("pool %s has size %d instead of %d", p.Name, p.Size, t.Copies)
			}
		}
	}
	return nil
}

// ensurePools creates missing pools and sets the size of every replicated pool.
func (rep *replicator) ensurePools(ctx context.Context) error {
	rep.Cache.Invalidate()
	defer rep.Cache.Invalidate()
	c, err := rep.resize(ctx)
	if err != nil {
		return err
	}
	keys, err := rep.Issued.All()
	if err != nil {
		return err
	}
	// Import the users first: the monitor may have been created before they existed.
	if err := rep.Client.ImportUsers(ctx, rep.ClientsKeyring(keys)); err != nil {
		return err
	}
	for _, w := range pool.Desired(rep.Spec) {
		i := slices.IndexFunc(c.Pools, func(p client.Pool) bool { return p.Name == w.Name })
		if i < 0 {
			if err := rep.Client.Do(ctx, client.CreatePool(w.Name, w.Groups)); err != nil {
				return err
			}
		}
		if i >= 0 && c.Pools[i].Applications[w.Application] != nil {
			continue
		}
		if err := rep.Client.Do(ctx, client.EnableApplication(w.Name, w.Application)); err != nil {
			return err
		}
	}
	return nil
}

// ensureRule creates the rule for a layout unless it exists.
func (rep *replicator) ensureRule(ctx context.Context, l replication.Layout) error {
	c, err := rep.Cache.Status(ctx)
	if err != nil || replication.HasRule(c.Crush, l) {
		return err
	}
	if err := rep.checkCoordinator(ctx); err != nil {
		return err
	}
	if err := rep.createRule(ctx, c, l); err != nil {
		return fmt.Errorf("cannot create CRUSH rule %s: %w", l.RuleName(), err)
	}
	return nil
}

// createRule adds a rule to the CRUSH map. The monitor refuses the new map if it has changed since c was read.
func (rep *replicator) createRule(ctx context.Context, c *client.Status, l replication.Layout) error {
	dir, err := os.MkdirTemp("", "crush")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	compiled := filepath.Join(dir, "map")
	source := filepath.Join(dir, "map.txt")
	if err := rep.Client.Do(ctx, client.SaveCrushMap(compiled)); err != nil {
		return err
	}
	text, err := rep.Programs.Run(ctx, nil, "crushtool", "--decompile", compiled)
	if err != nil {
		return err
	}
	id := 0
	for _, r := range c.Crush.Rules {
		id = max(id, r.ID+1)
	}
	// Rules must precede the weight sets of the balancer.
	head, weightSets, found := strings.Cut(string(text), "\nchoose_args ")
	head += replication.RuleText(id, l)
	if found {
		head += "\nchoose_args " + weightSets
	}
	if err := os.WriteFile(source, []byte(head), 0o600); err != nil {
		return err
	}
	if _, err := rep.Programs.Run(ctx, nil, "crushtool", "--compile", source, "--outfn", compiled); err != nil {
		return err
	}
	return rep.Cache.Change(ctx, client.SetCrushMap(c.CrushVersion, compiled))
}
