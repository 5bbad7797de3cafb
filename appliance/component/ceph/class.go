package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Each tier has its own replication and its own space. A site without classes has one tier, which has all OSDs.

// tier is a view of the cluster with the pools and the OSDs of one device class.
type tier struct {
	*cluster
	class string // empty for all OSDs
}

// poolUsage is an entry of ceph df.
type poolUsage struct {
	Name  string `json:"name"`
	Stats struct {
		Stored float64 `json:"stored"`     // bytes of one replica
		Used   float64 `json:"bytes_used"` // of all replicas
	} `json:"stats"`
}

// newTier returns the view with some pools and the OSDs of a class.
func newTier(c *cluster, class string, pools []pool) tier {
	t := tier{new(*c), class}
	t.Pools = pools
	if len(pools) == len(c.Pools) || len(c.Usage.Pools) == 0 {
		return t
	}
	t.Placement.Data = 0
	t.Placement.Used = 0
	for _, u := range c.Usage.Pools {
		if slices.ContainsFunc(pools, func(p pool) bool { return p.Name == u.Name }) {
			t.Placement.Data += u.Stats.Stored
			t.Placement.Used += u.Stats.Used
		}
	}
	return t
}

// allHosts returns the hosts with OSDs of any class that accept data, apart from the given OSDs.
func allHosts(c *cluster, without ...placedOSD) []storageHost {
	return tier{cluster: c}.storageHosts(without...)
}

// tiersOf divides the cluster by the rules that the pools have now. The first tier gets new pools, and has those with
// the rule of an operator.
func tiersOf(p plan, c *cluster) []tier {
	pools, first := map[string][]pool{}, ""
	for _, have := range managedPools(c) {
		class := classOf(c.Crush, have)
		if pools[class] = append(pools[class], have); len(pools[class]) > len(pools[first]) {
			first = class
		}
	}
	if pools[p.spec.DeviceClass] != nil {
		first = p.spec.DeviceClass
	}
	list := []tier{newTier(c, first, slices.DeleteFunc(slices.Clone(c.Pools), func(have pool) bool {
		_, managed := replicationOf(c.Crush, have)
		return managed && classOf(c.Crush, have) != first
	}))}
	for _, class := range sorted(pools) {
		if class != first {
			list = append(list, newTier(c, class, pools[class]))
		}
	}
	return list
}

// uses reports whether an OSD belongs to a tier.
func (t tier) uses(o placedOSD) bool { return t.class == "" || o.class == t.class }

// qualify adds the class of a tier to an error, which may be nil.
func (t tier) qualify(err error) error {
	if err == nil || t.class == "" {
		return err
	}
	return fmt.Errorf("in class %s, %w", t.class, err)
}

// classes returns the device classes of the OSDs that accept data.
func (c *cluster) classes() []string {
	classes := map[string]bool{}
	for _, o := range c.placed() {
		if o.class != "" && o.weight > 0 {
			classes[o.class] = true
		}
	}
	return sorted(classes)
}

// desiredClass returns the class for a pool; empty for all disks. Without the setting no data moves.
func desiredClass(p plan, c *cluster, have pool) string {
	if p.spec.DeviceClass == spec.AnyClass {
		return ""
	}
	return cmp.Or(p.spec.PoolClasses[have.Name], p.spec.DeviceClass, classOf(c.Crush, have))
}

// classMoves returns the new rules of the pools that can move to their class, by pool, and why another cannot. A pool
// keeps its replicas and their spread.
func classMoves(p plan, c *cluster) (moves map[string]layout, blocked error) {
	moves = map[string]layout{}
	for _, have := range managedPools(c) {
		class := desiredClass(p, c, have)
		if class == classOf(c.Crush, have) {
			continue
		}
		tier := newTier(c, class, slices.DeleteFunc(managedPools(c), func(other pool) bool {
			return desiredClass(p, c, other) != class && classOf(c.Crush, other) != class
		}))
		down := slices.DeleteFunc(c.placed(), func(o placedOSD) bool { return o.Up == 1 })
		r, _ := replicationOf(c.Crush, have)
		if err := r.check(tier.storageHosts(down...), tier.stored()); err != nil {
			blocked = cmp.Or(blocked, fmt.Errorf("pool %s cannot move: %w", have.Name, tier.qualify(err)))
		} else {
			moves[have.Name] = layout{r.perHost, class}
		}
	}
	return moves, blocked
}

// passClasses moves all pools to their classes at once. Until then they would spread to new disks of other classes,
// and Ceph's autoscaler ignores pools whose rules overlap.
func (rep *replicator) passClasses(ctx context.Context) error {
	if rep.spec.DeviceClass == "" {
		return nil
	}
	rep.state.poolsMu.Lock()
	defer rep.state.poolsMu.Unlock()
	c, err := rep.cache.clusterStatus(ctx)
	if err != nil || c.any("unknown") { // the sizes of such groups are not counted
		return err
	}
	moves, _ := classMoves(rep.plan, c) // an alarm reports the others
	var commands []Command
	for _, pool := range sorted(moves) {
		if err := rep.ensureRule(ctx, moves[pool]); err != nil {
			return err
		}
		commands = append(commands, SetPool(pool, "crush_rule", moves[pool].ruleName()))
	}
	if len(moves) > 0 { // passReplication reports it until the data has moved
		rep.observed.update(func() {
			rep.observed.replicating = &api.Operation{Kind: "replicate", Subject: name, Step: "changing classes"}
		})
	}
	return rep.coordinate(ctx, commands)
}

// classFaults adds the conditions of pools that are on other disks than they should be.
func classFaults(p plan, c *cluster, f *component.Faults) {
	_, blocked := classMoves(p, c)
	for _, name := range sorted(p.spec.PoolClasses) {
		if blocked == nil && !slices.ContainsFunc(managedPools(c), func(have pool) bool { return have.Name == name }) {
			blocked = fmt.Errorf("pool %s of poolClasses does not exist, or has a CRUSH rule of your own", name)
		}
	}
	if blocked != nil {
		f.Add("ceph-class-blocked", "ceph", nil, blocked.Error())
	}
	if classes := c.classes(); p.spec.DeviceClass == "" && len(classes) > 1 &&
		slices.ContainsFunc(managedPools(c), func(have pool) bool { return classOf(c.Crush, have) == "" }) {
		f.Add("ceph-classes-mixed", "ceph", nil, "the pools use disks of the classes "+strings.Join(classes, " and ")+
			", and ceph.deviceClass is not set")
	}
}

// mislabeled returns the OSD of a disk if it has another class than is configured, and an error if pools use its
// present class. Hosts act independently, and could together take all disks from those pools.
func mislabeled(p plan, c *cluster, d disk) (*placedOSD, error) {
	if d.action != serve || d.Class == "" {
		return nil, nil
	}
	o := c.find(d.record.UUID)
	if o == nil || o.host == "" || o.class == d.Class {
		return nil, nil
	}
	if o.class != "" && slices.ContainsFunc(tiersOf(p, c), func(t tier) bool { return t.class == o.class }) {
		return o, fmt.Errorf("disk %s cannot change to class %s while pools use its class %s; retire the disk and "+
			"add it again, or set deviceClass: any first", d.Path, d.Class, o.class)
	}
	return o, nil
}

// labelDisks gives one of this host's OSDs its configured class. Ceph sets a class only if an OSD has none.
func (sv *supervisor) labelDisks(ctx context.Context) error {
	c := sv.cache.cachedStatus()
	if c == nil || !slices.ContainsFunc(sv.spec.On(sv.node), func(d spec.CephDisk) bool { return d.Class != "" }) {
		return nil
	}
	list, err := sv.inventory.disks()
	for _, d := range list {
		if o, refused := mislabeled(sv.plan, c, d); o != nil && refused == nil {
			id := sv.osds.asOSD(d.record)
			return errors.Join(sv.cache.change(ctx, RemoveDeviceClass(o.ID).As(id)),
				sv.cache.change(ctx, SetDeviceClass(o.ID, d.Class).As(id)))
		}
	}
	return err
}
