package coordinator

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
)

// desiredOptions returns the options that depend on the replication and on the hosts. They are stored in the monitors'
// configuration database, which running daemons follow; a change of ceph.conf would restart every daemon. An earlier
// release sets some of them in ceph.conf, which takes precedence after a rollback.
func desiredOptions(p plan.Plan, c *client.Status) map[string]string {
	tier := replication.TiersOf(p, c)[0]
	r := replication.TargetOf(p, tier).Scheme
	// Ceph resets the min_size of a pool to this when its size changes. It must not rise before the replicas exist.
	needed := replication.MinSize(r.Copies)
	for _, have := range c.ReplicatedPools() {
		if have.Size != r.Copies {
			needed = min(needed, max(have.MinSize, 1))
		}
	}
	list := map[string]string{
		"osd_pool_default_size":          strconv.Itoa(r.Copies),
		"osd_pool_default_min_size":      strconv.Itoa(needed),
		"mon_allow_pool_size_one":        strconv.FormatBool(r.Copies == 1),
		"mon_warn_on_pool_no_redundancy": strconv.FormatBool(r.Copies > 1),
		// A client that breaks a lock blocklists its holder, which may be cut off for more than the default of an hour.
		"mon_osd_blocklist_default_expire": strconv.Itoa(blocklistSeconds),
		// Clients outside the site read only this database. By default they wait 30 seconds for a dead monitor.
		"mon_client_ping_interval": "2",
		"mon_client_ping_timeout":  "8",
		// With all components, the autoscaler's minimums add up to 257 on each OSD of a small site. Ceph 18 allows 250.
		"mon_max_pg_per_osd": "500",
		// Reports are counted by host. Without enough of them, a hung OSD blocks I/O for up to 15 minutes.
		"mon_osd_min_down_reporters": strconv.Itoa(min(max(len(replication.AllHosts(c))-1, 1), 2)),
	}
	maps.Copy(list, encryptionOptions())
	if p.Placement.CephSecure && c.IsUnused() { // otherwise see [encryptionEnforcer.passEncryption]
		maps.Copy(list, requirementOptions())
	}
	if len(c.Crush.Hosts()) < 2 && !slices.ContainsFunc(c.Crush.Rules, replication.IsAdded) {
		return list
	}
	list["osd_pool_default_crush_rule"] = strconv.Itoa(replication.RuleID(c.Crush, tier.Layout(r)))
	// Mark the OSDs of a dead host out only if the others can take its replicas. Otherwise that restores nothing, or
	// fills their disks.
	list["mon_osd_down_out_subtree_limit"] = "rack"
	for _, h := range tier.Hosts() {
		if r.Check(tier.Hosts(c.OSDsOn(h.Name)...), tier.Stored()) != nil {
			list["mon_osd_down_out_subtree_limit"] = "host"
		}
	}
	return list
}

// outdatedOptions returns the options that have another value in the cluster. Each query starts a Python process, so
// the cluster is not queried again once all were correct.
func (rep *replicator) outdatedOptions(ctx context.Context, desired map[string]string) (map[string]string, error) {
	rep.state.optionsMu.Lock()
	verified := maps.Equal(rep.state.verified, desired)
	rep.state.optionsMu.Unlock()
	if verified {
		return nil, nil
	}
	dump, err := rep.Client.Options(ctx)
	if err != nil {
		return nil, err
	}
	outdated := withoutStored(desired, dump)
	rep.state.optionsMu.Lock()
	defer rep.state.optionsMu.Unlock()
	rep.state.verified = nil
	if len(outdated) == 0 {
		rep.state.verified = desired
	}
	return outdated, nil
}

// withoutStored returns the desired options that the database does not have with that value.
func withoutStored(desired map[string]string, dump []client.Option) map[string]string {
	outdated := maps.Clone(desired)
	for _, o := range dump {
		if o.IsGlobal() && sameValue(outdated[o.Name], o.Value) {
			delete(outdated, o.Name)
		}
	}
	return outdated
}

// sameValue compares two values of an option. Ceph adds decimals to those of the type float.
func sameValue(desired, stored string) bool { return stored == desired || stored == desired+".000000" }

func (rep *replicator) setOptions(ctx context.Context, desired map[string]string) error {
	outdated, err := rep.outdatedOptions(ctx, desired)
	if err != nil || len(outdated) == 0 {
		return err
	}
	return rep.storeOptions(ctx, outdated)
}

func (t *Term) storeOptions(ctx context.Context, options map[string]string) error {
	if err := t.checkCoordinator(ctx); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if err := t.Client.Do(ctx, client.SetOption(name, options[name])); err != nil {
			return err
		}
	}
	return nil
}
