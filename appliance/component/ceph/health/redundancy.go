package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
)

// replicaFault returns the kind and text of an alarm if a tier has too few replicas or hosts.
func replicaFault(p plan.Plan, c replication.Tier) (kind, text string) {
	t := replication.TargetOf(p, c)
	hosts := c.Hosts()
	switch short := cmp.Or(t.Short, c.Qualify(t.WithRepair(t.CheckPlaces(hosts), hosts, c.Stored()))); {
	case short != nil:
		return "ceph-too-few-hosts", fmt.Sprintf("Ceph can keep only %d of %d replicas: %v",
			min(t.Copies, t.Places(hosts)), p.Spec.Copies, short)
	case t.Waiting != nil:
		return "ceph-not-redundant", "the replicas cannot move to different hosts: " + t.Waiting.Error()
	case t.Limit() > 1 && len(replication.AllHosts(c.Status)) > 1 && t.Copies-t.Limit() < replication.MinSize(t.Copies):
		return "ceph-not-redundant", c.Qualify(fmt.Errorf(
			"%d replicas are on %d hosts, so I/O can stop with one of them; add a host with disks",
			t.Copies, len(hosts))).Error()
	}
	return "", ""
}

// redundancyFaults adds the conditions that reduce the cluster's ability to survive the loss of a host.
func redundancyFaults(p plan.Plan, c *client.Status, f *component.Faults) {
	texts := map[string][]string{}
	for _, tier := range replication.TiersOf(p, c) {
		if kind, text := replicaFault(p, tier); kind != "" {
			texts[kind] = append(texts[kind], text)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(texts)) {
		f.Add(kind, "ceph", nil, strings.Join(texts[kind], "; "))
	}
	var down []string
	for _, host := range c.Crush.Hosts() {
		osds := c.OSDsOn(host.Name)
		if len(osds) > 0 && !slices.ContainsFunc(osds,
			func(o client.PlacedOSD) bool { return o.Up == 1 || o.Weight == 0 }) {
			down = append(down, host.Name)
		}
	}
	if len(down) > 0 && len(c.Crush.Hosts()) > 1 {
		f.Add("ceph-host-down", "ceph", component.Names{"HOST": down[0]},
			"all OSDs are down on "+strings.Join(down, ", "))
	}
	if len(p.Placement.Managers.Members()) > 1 {
		var missing []string
		if c.Manager.Standbys == 0 {
			missing = append(missing, "the manager has no standby")
		}
		if p.Spec.Files && c.Files.ID > 0 && c.Files.Standbys == 0 {
			missing = append(missing, "the metadata server has no standby")
		}
		if len(missing) > 0 {
			f.Add("ceph-no-standby", "ceph", nil, strings.Join(missing, "; "))
		}
	}
}

// recoveryFaults adds a condition if the data of a failed disk does not fit, or that of the next one would not.
func recoveryFaults(p plan.Plan, c *client.Status, f *component.Faults) {
	if held, reason := replication.Unrecoverable(p, c); reason != nil {
		f.Add("ceph-recovery-blocked", "ceph", nil,
			fmt.Sprintf("Ceph does not recover the data of %s: %v", strings.Join(client.Names(held), ", "), reason))
		return
	}
	largest := map[string]client.PlacedOSD{}
	for _, o := range c.Placed() {
		if key := o.Host + " " + o.Class; o.In == 1 && o.Weight > largest[key].Weight {
			largest[key] = o
		}
	}
	for _, key := range slices.Sorted(maps.Keys(largest)) {
		if err := replication.CheckRecovery(p, c, largest[key]); err != nil {
			f.Add("ceph-recovery-space-low", "ceph", nil,
				fmt.Sprintf("if %s failed, Ceph could not recover its data: %v", client.OSDName(largest[key].ID), err))
			return
		}
	}
}

// survivorFaults adds a condition until both servers have all data.
func survivorFaults(p plan.Plan, c *client.Status, f *component.Faults) {
	if !p.Spec.SingleCopyWrites || c.Recovered() {
		return
	}
	if pinned := c.Pinned(); len(pinned) > 0 && replication.IsAlone(c, pinned[0].Host) {
		text := "only " + pinned[0].Host + " has all data"
		if !c.HasDownOSD() {
			text += fmt.Sprintf("; recovery is at %d %%", c.Progress())
		}
		f.Add("ceph-single-copy", "ceph", nil, text)
		return
	}
	servers := replication.ServersOf(p, c)
	if i := slices.IndexFunc(servers, func(host string) bool { return !c.IsUp(host) }); i >= 0 {
		reason := "it is neither fenced nor locked"
		if replication.SuccessorOf(p, c) == servers[1-i] {
			reason = servers[1-i] + " may not have all data"
		}
		f.Add("ceph-server-needed", "ceph", component.Names{"HOST": servers[i]},
			fmt.Sprintf("I/O waits for an OSD of %s, because %s", servers[i], reason))
	}
}

// classFaults adds the conditions of pools that are on other disks than they should be.
func classFaults(p plan.Plan, c *client.Status, f *component.Faults) {
	_, blocked := replication.ClassMoves(p, c)
	for _, name := range slices.Sorted(maps.Keys(p.Spec.PoolClasses)) {
		if blocked == nil && !slices.ContainsFunc(replication.ManagedPools(c),
			func(have client.Pool) bool { return have.Name == name }) {
			blocked = fmt.Errorf("pool %s of poolClasses does not exist, or has a CRUSH rule of your own", name)
		}
	}
	if blocked != nil {
		f.Add("ceph-class-blocked", "ceph", nil, blocked.Error())
	}
	if classes := c.Classes(); p.Spec.DeviceClass == "" && len(classes) > 1 &&
		slices.ContainsFunc(replication.ManagedPools(c),
			func(have client.Pool) bool { return replication.ClassOf(c.Crush, have) == "" }) {
		f.Add("ceph-classes-mixed", "ceph", nil, "the pools use disks of the classes "+strings.Join(classes, " and ")+
			", and ceph.deviceClass is not set")
	}
}
