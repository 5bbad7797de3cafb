package ceph

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// Free space of the state partition, in percent, at which a monitor warns and at which it does not start. The partition
// is shared and large, so Ceph's defaults of 30 and 5 do not suit it.
const (
	monitorSpaceLow  = 5
	monitorSpaceStop = 2
)

// findMonitor detects faults of this host's monitor, and the loss of too many monitors. It runs no program unless the
// monitor is out of the quorum.
func (a *Agent) findMonitor(ctx context.Context, config *spec.Config, f *component.Faults) error {
	p, err := a.plan(config)
	if err != nil || p.placement.Rebuild != nil {
		return nil // the steps report it
	}
	b, m := &reconciler{Agent: a, plan: p}, a.observeMonitor(ctx)
	if free, err := a.FreeSpace(); p.keepsMonitor && err == nil && free <= monitorSpaceLow {
		f.Add("ceph-monitor-full", f.Host, nil, fmt.Sprintf("%s: only %d %% of /var is free, and the monitor does not "+
			"start with %d %% or less; free space there, and it recovers by itself", p.node, free, monitorSpaceStop))
	}
	if reason := b.lostMonitors(ctx, m); reason != "" {
		f.Add("ceph-monitors-lost", "ceph", nil, reason)
		return nil
	}
	if err := b.isInQuorum(ctx); err != nil && p.keepsMonitor && !p.onlyMonitor() {
		f.Add("ceph-monitor-down", f.Host, nil, p.node+": "+err.Error())
	}
	return nil
}

// lostMonitors returns why the monitors may never have a quorum again, or "".
func (b *reconciler) lostMonitors(ctx context.Context, m monitorState) string {
	staying := b.staying()
	gone := slices.DeleteFunc(slices.Clone(m.names), func(name string) bool { return slices.Contains(staying, name) })
	switch {
	case b.monHost == "" && b.manages:
		return "the site has no host with a monitor any more"
	case !b.keepsMonitor || m.inQuorum:
		return ""
	case b.onlyMonitor() && b.mayHaveDatabase(ctx) != nil:
		return b.node + " has lost the database of the only monitor"
	case m.stalled(b.Now()) && len(m.names)-len(gone) <= len(m.names)/2:
		return fmt.Sprintf("the monitor on %s cannot form a quorum without %s, which left the site", b.node,
			strings.Join(gone, " and "))
	case m.exists || b.onlyMonitor():
		return ""
	}
	if _, err := b.clusterMap(ctx); err != nil {
		return b.node + " has no monitor database, and the other monitors have no quorum from which to copy one"
	}
	return ""
}

// dropLostMessages restarts this host's monitor if it has forwarded a log message that the leader never answered. The
// leader ignores a duplicate, also after an election, and the cluster would report a slow operation forever. The wait
// depends on the rank, so that two monitors do not restart for the same cause at once.
func (b *reconciler) dropLostMessages(ctx context.Context) error {
	c, m := b.cachedStatus(), b.lastMonitor()
	if c == nil || c.Health.Checks["SLOW_OPS"].Severity == "" || !m.inQuorum || len(m.quorum) < len(m.names) ||
		len(m.names) == 2 || b.Now().Sub(b.dropped).Abs() < time.Hour {
		return nil
	}
	response, err := b.askMonitor(ctx, "ops")
	if err != nil || !hasLostMessage(response, float64(60+30*slices.Index(m.names, b.node))) {
		return err
	}
	b.dropped = b.Now()
	return b.Machine.StartUnit(ctx, monitorUnitName(b.node))
}

// hasLostMessage reports whether the operations of a monitor include a log message that is older than seconds.
func hasLostMessage(response []byte, seconds float64) bool {
	type operation struct {
		Description string
		Age         float64 // seconds
	}
	var dump struct{ Ops []operation }
	return json.Unmarshal(response, &dump) == nil && slices.ContainsFunc(dump.Ops,
		func(o operation) bool { return strings.HasPrefix(o.Description, "log(") && o.Age > seconds })
}
