package replication

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/spec"
)

// Each tier has its own replication and its own space. A site without classes has one tier, which has all OSDs.

// Tier is a view of the cluster with the pools and the OSDs of one device class.
type Tier struct {
	*client.Status
	Class string // empty for all OSDs
}

// newTier returns the view with some pools and the OSDs of a class.
func newTier(c *client.Status, class string, pools []client.Pool) Tier {
	t := Tier{new(*c), class}
	t.Pools = pools
	if len(pools) == len(c.Pools) || len(c.Usage.Pools) == 0 {
		return t
	}
	t.Placement.Data = 0
	t.Placement.Used = 0
	for _, u := range c.Usage.Pools {
		if slices.ContainsFunc(pools, func(p client.Pool) bool { return p.Name == u.Name }) {
			t.Placement.Data += u.Stats.Stored
			t.Placement.Used += u.Stats.Used
		}
	}
	return t
}

// TiersOf divides the cluster by the rules that the pools have now. The first tier gets new pools, and has those with
// the rule of an operator.
func TiersOf(p plan.Plan, c *client.Status) []Tier {
	pools := map[string][]client.Pool{}
	first := ""
	for _, have := range ManagedPools(c) {
		class := ClassOf(c.Crush, have)
		pools[class] = append(pools[class], have)
		if len(pools[class]) > len(pools[first]) {
			first = class
		}
	}
	if pools[p.Spec.DeviceClass] != nil {
		first = p.Spec.DeviceClass
	}
	list := []Tier{newTier(c, first, slices.DeleteFunc(slices.Clone(c.Pools), func(have client.Pool) bool {
		_, managed := SchemeOf(c.Crush, have)
		return managed && ClassOf(c.Crush, have) != first
	}))}
	for _, class := range slices.Sorted(maps.Keys(pools)) {
		if class != first {
			list = append(list, newTier(c, class, pools[class]))
		}
	}
	return list
}

// uses reports whether an OSD belongs to a tier.
func (t Tier) uses(o client.PlacedOSD) bool { return t.Class == "" || o.Class == t.Class }

// Qualify adds the class of a tier to an error, which may be nil.
func (t Tier) Qualify(err error) error {
	if err == nil || t.Class == "" {
		return err
	}
	return fmt.Errorf("in class %s, %w", t.Class, err)
}

// Layout returns the layout for a replication in a tier.
func (t Tier) Layout(r Scheme) Layout { return Layout{r.perHost, t.Class} }

// Hosts returns the hosts with OSDs that accept the data of the tier, apart from the given OSDs.
func (t Tier) Hosts(without ...client.PlacedOSD) (list []Host) {
	for _, o := range t.Placed() {
		if o.In == 0 || o.Weight == 0 || !t.uses(o) || client.ContainsOSD(without, o) {
			continue
		}
		if len(list) == 0 || list[len(list)-1].Name != o.Host {
			list = append(list, Host{Name: o.Host})
		}
		h := &list[len(list)-1]
		h.OSDs++
		h.Down += 1 - o.Up
		h.Capacity += int64(o.Weight) * client.WeightUnit
	}
	return list
}

// AllHosts returns the hosts with OSDs of any class that accept data, apart from the given OSDs.
func AllHosts(c *client.Status, without ...client.PlacedOSD) []Host {
	return Tier{Status: c}.Hosts(without...)
}

// currentOf returns the replication of the best protected pool, which the others follow: a change that has begun is
// completed. Pools that users create and resize count only if Roost has none.
func currentOf(p plan.Plan, c Tier) (best Scheme) {
	pools := ManagedPools(c.Status)
	if slices.ContainsFunc(pools, p.OwnsPool) {
		pools = slices.DeleteFunc(pools, func(have client.Pool) bool { return !p.OwnsPool(have) })
	}
	if len(pools) == 0 { // all have rules of an operator, and must not be sized as on a new site
		pools = slices.DeleteFunc(c.ReplicatedPools(), func(have client.Pool) bool { return !p.OwnsPool(have) })
	}
	for _, have := range pools {
		r, _ := SchemeOf(c.Crush, have)
		if r.Copies > best.Copies || r.Copies == best.Copies && r.Limit() < best.Limit() {
			best = r
		}
	}
	return best
}

// TargetOf returns the replication that the pools of a tier should have now.
func TargetOf(p plan.Plan, c Tier) target {
	g := growth{current: currentOf(p, c), copies: p.Spec.Copies, hosts: c.Hosts(), stored: c.Stored()}
	hosts := AllHosts(c.Status)
	for _, d := range p.Spec.Disks {
		departed := func(gone api.Departure) bool { return gone.Name == d.Host && !gone.Replaced }
		present := func(h Host) bool { return h.Name == d.Host }
		if d.Host != "" && !d.Gone && !d.Leave && !slices.ContainsFunc(hosts, present) &&
			!slices.ContainsFunc(p.Placement.Departures, departed) &&
			(d.Host != p.Node || !p.Alone()) { // the only host creates all OSDs before the pools
			g.awaited = append(g.awaited, d.Host)
		}
	}
	t := g.next()
	t.Short = c.Qualify(t.Short)
	t.Waiting = c.Qualify(t.Waiting)
	return t
}

// Resizing returns the commands that give a pool its number of replicas. trusted is whether the states of the
// placement groups reflect the last change.
func (t Tier) Resizing(p client.Pool, r Scheme, trusted bool) (commands []client.Command) {
	set := func(name, value string) {
		command := client.SetPool(p.Name, name, value)
		if value == "1" {
			command = command.Confirmed() // the configuration asks for one copy
		}
		commands = append(commands, command)
	}
	if p.Size != r.Copies {
		// The rule comes first: the old one may have no place for more replicas, or put fewer ones all on one host.
		if have, managed := SchemeOf(t.Crush, p); managed && have.perHost != r.perHost {
			set("crush_rule", t.Layout(r).RuleName())
		}
		set("size", strconv.Itoa(r.Copies))
	} else if needed := MinSize(r.Copies); p.MinSize > needed ||
		p.MinSize < needed && trusted && t.AllGroups("clean") && len(t.Pinned()) == 0 {
		set("min_size", strconv.Itoa(needed)) // raising it before all replicas exist would block I/O
	}
	return commands
}

// Unmoved returns the pools whose rule puts more replicas on a host than r does.
func (t Tier) Unmoved(r Scheme) []client.Pool {
	return slices.DeleteFunc(ManagedPools(t.Status), func(p client.Pool) bool {
		have, _ := SchemeOf(t.Crush, p)
		return Scheme{r.Copies, have.perHost}.Limit() <= r.Limit()
	})
}

// desiredClass returns the class for a pool; empty for all disks. Without the setting no data moves.
func desiredClass(p plan.Plan, c *client.Status, have client.Pool) string {
	if p.Spec.DeviceClass == spec.AnyClass {
		return ""
	}
	return cmp.Or(p.Spec.PoolClasses[have.Name], p.Spec.DeviceClass, ClassOf(c.Crush, have))
}

// ClassMoves returns the new rules of the pools that can move to their class, by pool, and why another cannot. A pool
// keeps its replicas and their spread.
func ClassMoves(p plan.Plan, c *client.Status) (moves map[string]Layout, blocked error) {
	moves = map[string]Layout{}
	for _, have := range ManagedPools(c) {
		class := desiredClass(p, c, have)
		if class == ClassOf(c.Crush, have) {
			continue
		}
		tier := newTier(c, class, slices.DeleteFunc(ManagedPools(c), func(other client.Pool) bool {
			return desiredClass(p, c, other) != class && ClassOf(c.Crush, other) != class
		}))
		down := slices.DeleteFunc(c.Placed(), func(o client.PlacedOSD) bool { return o.Up == 1 })
		r, _ := SchemeOf(c.Crush, have)
		if err := r.Check(tier.Hosts(down...), tier.Stored()); err != nil {
			blocked = cmp.Or(blocked, fmt.Errorf("pool %s cannot move: %w", have.Name, tier.Qualify(err)))
		} else {
			moves[have.Name] = Layout{r.perHost, class}
		}
	}
	return moves, blocked
}
