package ceph

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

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

func (b *reconciler) hasPools(ctx context.Context) error {
	c, err := b.clusterStatus(ctx)
	if err != nil {
		return err
	}
	if err := c.checkPools(b.pools()); err != nil {
		return err
	}
	for _, tier := range b.tiers(c) {
		t := b.target(tier)
		for _, p := range tier.replicatedPools() {
			if p.Size != t.copies { // the loop changes rules and min_size, which wait for the data
				return fmt.Errorf("pool %s has size %d instead of %d", p.Name, p.Size, t.copies)
			}
		}
	}
	return nil
}

// ensurePools creates missing pools and sets the size of every replicated pool.
func (b *reconciler) ensurePools(ctx context.Context) error {
	b.invalidate()
	defer b.invalidate()
	c, err := b.resize(ctx)
	if err != nil {
		return err
	}
	keys, err := b.keys()
	if err != nil {
		return err
	}
	// Import the users first: the monitor may have been created before they existed.
	if _, err := b.ceph(ctx, []byte(b.clients(keys)), "auth", "import", "--in-file", "-"); err != nil {
		return err
	}
	for _, w := range b.pools() {
		i := slices.IndexFunc(c.Pools, func(p pool) bool { return p.Name == w.name })
		if i < 0 {
			if err := b.createPool(ctx, w); err != nil {
				return err
			}
		}
		if i >= 0 && c.Pools[i].Applications[w.application] != nil {
			continue
		}
		if _, err := b.ceph(ctx, nil, "osd", "pool", "application", "enable", w.name, w.application); err != nil {
			return err
		}
	}
	return nil
}

// createPool creates a pool.
func (b *reconciler) createPool(ctx context.Context, w poolSpec) error {
	args := []string{"osd", "pool", "create", w.name}
	if w.groups > 0 {
		args = append(args, strconv.Itoa(w.groups), "--pg-num-min", strconv.Itoa(w.groups))
	}
	if strings.HasPrefix(w.name, ".") {
		args = append(args, "--yes-i-really-mean-it") // without it Ceph creates nothing and reports success
	}
	_, err := b.ceph(ctx, nil, args...)
	return err
}
