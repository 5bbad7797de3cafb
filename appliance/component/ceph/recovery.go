package ceph

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/component"
)

// Ceph marks a down OSD out whether or not the others have room for its data (OSDMonitor::tick), and one full OSD stops
// all writes. The coordinator therefore sets the flag noout on an OSD whose data does not fit.

// nooutKeeper keeps the OSDs in whose data does not fit on the others.
type nooutKeeper struct {
	*term
	nooutState *string // the OSDs whose flags were last reconciled
}

// nooutKey lists the UUIDs of the OSDs on which Roost has set noout, so that it never clears an operator's flag.
const nooutKey = "roost/noout" // frozen: stored in the cluster

// fills estimates the used share of each host's capacity, with as many replicas as the hosts have places for.
func (r replication) fills(hosts []storageHost, stored int64) map[string]float64 {
	r.copies = min(r.copies, r.places(hosts))
	fills := map[string]float64{}
	for i, share := range r.shares(hosts) {
		fills[hosts[i].name] = share * float64(stored) / float64(hosts[i].capacity)
	}
	return fills
}

// checkRecovery returns nil unless the data of lost OSDs would take other disks beyond maxFill. Replicas for which the
// rule has no place are not recovered, and so need no space.
func checkRecovery(p plan, c *cluster, lost ...placedOSD) error {
	for _, tier := range tiersOf(p, c) {
		r := currentOf(p, tier)
		before := r.fills(tier.storageHosts(), tier.stored())
		after := r.fills(tier.storageHosts(lost...), tier.stored())
		for _, host := range sorted(after) {
			if after[host] >= maxFill && after[host] > before[host]+1e-6 {
				return tier.qualify(fmt.Errorf("the remaining disks of host %s would be more than %.0f %% full",
					host, 100*maxFill))
			}
		}
	}
	return nil
}

// unrecoverable returns the OSDs that are down and must stay in, and the reason for the first.
func unrecoverable(p plan, c *cluster) (held []placedOSD, reason error) {
	down := slices.DeleteFunc(c.placed(), func(o placedOSD) bool { return o.Up == 1 || o.In == 0 })
	if len(down) == 0 || checkRecovery(p, c, down...) == nil {
		return nil, nil
	}
	var lost []placedOSD
	for _, o := range down {
		if err := checkRecovery(p, c, append(lost, o)...); err != nil {
			held, reason = append(held, o), cmp.Or(reason, err)
		} else {
			lost = append(lost, o)
		}
	}
	return held, reason
}

func (m member) hasNoout() bool { return slices.Contains(m.State, "noout") }

// passNoout reconciles the flags if they, or the OSDs that need one, have changed since it last did.
func (nk *nooutKeeper) passNoout(ctx context.Context) error {
	c := nk.cache.cachedStatus()
	if c == nil || c.Placement.Total == 0 && c.Placement.Data == 0 { // a new manager has no statistics yet
		return nil
	}
	held, _ := unrecoverable(nk.plan, c)
	held = slices.DeleteFunc(held, func(o placedOSD) bool { return !o.hasNoout() && c.justStopped(o, nk.Now()) })
	flagged := slices.DeleteFunc(c.placed(), func(o placedOSD) bool { return !o.hasNoout() })
	state := fmt.Sprint(idsOf(held), idsOf(flagged))
	if state == *nk.nooutState {
		return nil
	}
	*nk.nooutState = ""
	if err := nk.reconcileNoout(ctx, c, held); err != nil {
		return err
	}
	*nk.nooutState = state
	return nil
}

// reconcileNoout clears flags before it deletes their records, and records others before it sets them.
func (nk *nooutKeeper) reconcileNoout(ctx context.Context, c *cluster, held []placedOSD) error {
	record, _, err := nk.client.ReadKey(ctx, nooutKey)
	if err != nil {
		return err
	}
	var commands, setting []Command
	var own []string
	for _, o := range c.placed() {
		needed, recorded := hasOSD(held, o), strings.Contains(record, o.UUID)
		switch {
		case needed && !o.hasNoout():
			own, setting = append(own, o.UUID), append(setting, SetOSDFlag("noout", osdName(o.ID)))
		case needed && recorded:
			own = append(own, o.UUID)
		case recorded && o.hasNoout():
			commands = append(commands, UnsetOSDFlag("noout", osdName(o.ID)))
		}
	}
	if text := strings.Join(own, ","); text == "" && record != "" {
		commands = append(commands, RemoveKey(nooutKey))
	} else if text != record {
		commands = append(commands, SetKey(nooutKey, text))
	}
	return nk.coordinate(ctx, append(commands, setting...))
}

// recoveryFaults adds a condition if the data of a failed disk does not fit, or that of the next one would not.
func recoveryFaults(p plan, c *cluster, f *component.Faults) {
	if held, reason := unrecoverable(p, c); reason != nil {
		f.Add("ceph-recovery-blocked", "ceph", nil,
			fmt.Sprintf("Ceph does not recover the data of %s: %v", strings.Join(namesOf(held), ", "), reason))
		return
	}
	largest := map[string]placedOSD{}
	for _, o := range c.placed() {
		if key := o.host + " " + o.class; o.In == 1 && o.weight > largest[key].weight {
			largest[key] = o
		}
	}
	for _, key := range sorted(largest) {
		if err := checkRecovery(p, c, largest[key]); err != nil {
			f.Add("ceph-recovery-space-low", "ceph", nil,
				fmt.Sprintf("if %s failed, Ceph could not recover its data: %v", osdName(largest[key].ID), err))
			return
		}
	}
}
