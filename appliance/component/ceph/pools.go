package ceph

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// poolsOf returns the configured pools, and those of other components of the site that use Ceph.
func poolsOf(c *spec.Config, cloud *api.Cloud) []string {
	list := slices.Clone(c.Ceph.Defaults().Pools)
	add := func(pool string) {
		if !slices.Contains(list, pool) {
			list = append(list, pool)
		}
	}
	for _, pool := range ComponentPools(c) {
		add(pool)
	}
	if cloud.HasVolume() {
		add(spec.ServicePool)
	}
	return list
}

// Pools returns the pools of images. A site without Ceph has none.
func Pools(c *spec.Config, cloud *api.Cloud) []string {
	if c.Ceph == nil {
		return nil
	}
	return poolsOf(c, cloud)
}

// ComponentPools returns the pools whose images belong to Kubernetes or OpenStack.
func ComponentPools(c *spec.Config) (list []string) {
	if c.Kubernetes != nil {
		list = append(list, poolKubernetes)
	}
	if c.OpenStack != nil {
		list = append(list, poolCinder, poolGlance)
	}
	return list
}

// ownsPool reports whether Roost creates a pool.
func (p plan) ownsPool(have pool) bool {
	return slices.ContainsFunc(p.pools(), func(w poolSpec) bool { return w.name == have.Name })
}

func (rep *replicator) hasPools(ctx context.Context) error {
	c, err := rep.cache.clusterStatus(ctx)
	if err != nil {
		return err
	}
	if err := checkPools(c, rep.pools()); err != nil {
		return err
	}
	for _, tier := range tiersOf(rep.plan, c) {
		t := targetOf(rep.plan, tier)
		for _, p := range tier.replicatedPools() {
			if p.Size != t.copies { // the loop changes rules and min_size, which wait for the data
				return fmt.Errorf("pool %s has size %d instead of %d", p.Name, p.Size, t.copies)
			}
		}
	}
	return nil
}

// ensurePools creates missing pools and sets the size of every replicated pool.
func (rep *replicator) ensurePools(ctx context.Context) error {
	rep.cache.invalidate()
	defer rep.cache.invalidate()
	c, err := rep.resize(ctx)
	if err != nil {
		return err
	}
	keys, err := rep.issued.keys()
	if err != nil {
		return err
	}
	// Import the users first: the monitor may have been created before they existed.
	if err := rep.client.ImportUsers(ctx, rep.clients(keys)); err != nil {
		return err
	}
	for _, w := range rep.pools() {
		i := slices.IndexFunc(c.Pools, func(p pool) bool { return p.Name == w.name })
		if i < 0 {
			if err := rep.client.Do(ctx, CreatePool(w.name, w.groups)); err != nil {
				return err
			}
		}
		if i >= 0 && c.Pools[i].Applications[w.application] != nil {
			continue
		}
		if err := rep.client.Do(ctx, EnableApplication(w.name, w.application)); err != nil {
			return err
		}
	}
	return nil
}
