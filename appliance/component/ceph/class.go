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

// A tier is a view of the cluster with the pools and the OSDs of one device class. Each tier has its own replication
// and its own space. A site without classes has one tier, whose class is empty and which has all OSDs.

// poolUsage is an entry of ceph df.
type poolUsage struct {
	Name  string `json:"name"`
	Stats struct {
		Stored float64 `json:"stored"`     // bytes of one replica
		Used   float64 `json:"bytes_used"` // of all replicas
	} `json:"stats"`
}

// tier returns the view with some pools and the OSDs of a class.
func (c *cluster) tier(class string, pools []pool) *cluster {
	tier := *c
	if tier.class, tier.Pools = class, pools; len(pools) == len(c.Pools) || len(c.Usage.Pools) == 0 {
		return &tier
	}
	tier.Placement.Data, tier.Placement.Used = 0, 0
	for _, u := range c.Usage.Pools {
		if slices.ContainsFunc(pools, func(p pool) bool { return p.Name == u.Name }) {
			tier.Placement.Data += u.Stats.Stored
			tier.Placement.Used += u.Stats.Used
		}
	}
	return &tier
}

// tiers divides the cluster by the rules that the pools have now. The first tier gets new pools, and has those with the
// rule of an operator.
func (p plan) tiers(c *cluster) []*cluster {
	pools, first := map[string][]pool{}, ""
	for _, have := range c.managedPools() {
		class := c.Crush.classOf(have)
		if pools[class] = append(pools[class], have); len(pools[class]) > len(pools[first]) {
			first = class
		}
	}
	if pools[p.spec.DeviceClass] != nil {
		first = p.spec.DeviceClass
	}
	list := []*cluster{c.tier(first, slices.DeleteFunc(slices.Clone(c.Pools), func(have pool) bool {
		_, managed := c.Crush.replicationOf(have)
		return managed && c.Crush.classOf(have) != first
	}))}
	for _, class := range sorted(pools) {
		if class != first {
			list = append(list, c.tier(class, pools[class]))
		}
	}
	return list
}

// uses reports whether an OSD belongs to a tier.
func (c *cluster) uses(o placedOSD) bool { return c.class == "" || o.class == c.class }

// qualify adds the class of a tier to an error, which may be nil.
func (c *cluster) qualify(err error) error {
	if err == nil || c.class == "" {
		return err
	}
	return fmt.Errorf("in class %s, %w", c.class, err)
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
func (p plan) desiredClass(c *cluster, have pool) string {
	if p.spec.DeviceClass == spec.AnyClass {
		return ""
	}
	return cmp.Or(p.spec.PoolClasses[have.Name], p.spec.DeviceClass, c.Crush.classOf(have))
}

// classMoves returns the new rules of the pools that can move to their class, by pool, and why another cannot. A pool
// keeps its replicas and their spread.
func (p plan) classMoves(c *cluster) (moves map[string]layout, blocked error) {
	moves = map[string]layout{}
	for _, have := range c.managedPools() {
		class := p.desiredClass(c, have)
		if class == c.Crush.classOf(have) {
			continue
		}
		tier := c.tier(class, slices.DeleteFunc(c.managedPools(), func(other pool) bool {
			return p.desiredClass(c, other) != class && c.Crush.classOf(other) != class
		}))
		down := slices.DeleteFunc(c.placed(), func(o placedOSD) bool { return o.Up == 1 })
		r, _ := c.Crush.replicationOf(have)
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
func (b *reconciler) passClasses(ctx context.Context) error {
	if b.spec.DeviceClass == "" {
		return nil
	}
	b.poolsMu.Lock()
	defer b.poolsMu.Unlock()
	c, err := b.clusterStatus(ctx)
	if err != nil || c.any("unknown") { // the sizes of such groups are not counted
		return err
	}
	moves, _ := b.classMoves(c) // an alarm reports the others
	var commands [][]string
	for _, pool := range sorted(moves) {
		if err := b.ensureRule(ctx, moves[pool]); err != nil {
			return err
		}
		commands = append(commands, []string{"osd", "pool", "set", pool, "crush_rule", moves[pool].ruleName()})
	}
	if len(moves) > 0 { // passReplication reports it until the data has moved
		b.update(func() { b.replicating = &api.Operation{Kind: "replicate", Subject: name, Step: "changing classes"} })
	}
	return b.coordinate(ctx, commands)
}

// classFaults adds the conditions of pools that are on other disks than they should be.
func (p plan) classFaults(c *cluster, f *component.Faults) {
	_, blocked := p.classMoves(c)
	for _, name := range sorted(p.spec.PoolClasses) {
		if blocked == nil && !slices.ContainsFunc(c.managedPools(), func(have pool) bool { return have.Name == name }) {
			blocked = fmt.Errorf("pool %s of poolClasses does not exist, or has a CRUSH rule of your own", name)
		}
	}
	if blocked != nil {
		f.Add("ceph-class-blocked", "ceph", nil, blocked.Error())
	}
	if classes := c.classes(); p.spec.DeviceClass == "" && len(classes) > 1 &&
		slices.ContainsFunc(c.managedPools(), func(have pool) bool { return c.Crush.classOf(have) == "" }) {
		f.Add("ceph-classes-mixed", "ceph", nil, "the pools use disks of the classes "+strings.Join(classes, " and ")+
			", and ceph.deviceClass is not set")
	}
}

// mislabeled returns the OSD of a disk if it has another class than is configured, and an error if pools use its
// present class. Hosts act independently, and could together take all disks from those pools.
func (p plan) mislabeled(c *cluster, d disk) (*placedOSD, error) {
	if d.action != serve || d.Class == "" {
		return nil, nil
	}
	o := c.find(d.record.UUID)
	if o == nil || o.host == "" || o.class == d.Class {
		return nil, nil
	}
	if o.class != "" && slices.ContainsFunc(p.tiers(c), func(tier *cluster) bool { return tier.class == o.class }) {
		return o, fmt.Errorf("disk %s cannot change to class %s while pools use its class %s; retire the disk and "+
			"add it again, or set deviceClass: any first", d.Path, d.Class, o.class)
	}
	return o, nil
}

// labelDisks gives one of this host's OSDs its configured class. Ceph sets a class only if an OSD has none.
func (b *reconciler) labelDisks(ctx context.Context) error {
	c := b.cachedStatus()
	if c == nil || !slices.ContainsFunc(b.spec.On(b.node), func(d spec.CephDisk) bool { return d.Class != "" }) {
		return nil
	}
	list, err := b.disks()
	for _, d := range list {
		if o, refused := b.mislabeled(c, d); o != nil && refused == nil {
			id := osdName(o.ID)
			return errors.Join(b.change(ctx, b.asOSD(d.record, "osd", "crush", "rm-device-class", id)...),
				b.change(ctx, b.asOSD(d.record, "osd", "crush", "set-device-class", d.Class, id)...))
		}
	}
	return err
}
