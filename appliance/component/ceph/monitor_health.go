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
	a.reconciler(p).daemon.addFaults(ctx, f)
	return nil
}

// addFaults adds the conditions of this host's monitor, and that of the loss of too many monitors.
func (mon *monitorDaemon) addFaults(ctx context.Context, f *component.Faults) {
	m := mon.watcher.observeMonitor(ctx)
	if free, err := mon.FreeSpace(); mon.keepsMonitor && err == nil && free <= monitorSpaceLow {
		f.Add("ceph-monitor-full", f.Host, nil, fmt.Sprintf("%s: only %d %% of /var is free, and the monitor does not "+
			"start with %d %% or less; free space there, and it recovers by itself", mon.node, free, monitorSpaceStop))
	}
	if reason := mon.lostMonitors(ctx, m); reason != "" {
		f.Add("ceph-monitors-lost", "ceph", nil, reason)
		return
	}
	if err := mon.isInQuorum(ctx); err != nil && mon.keepsMonitor && !mon.onlyMonitor() {
		f.Add("ceph-monitor-down", f.Host, nil, mon.node+": "+err.Error())
	}
}

// lostMonitors returns why the monitors may never have a quorum again, or "".
func (mon *monitorDaemon) lostMonitors(ctx context.Context, m monitorState) string {
	staying := mon.staying()
	gone := slices.DeleteFunc(slices.Clone(m.names), func(name string) bool { return slices.Contains(staying, name) })
	switch {
	case mon.monHost == "" && mon.manages:
		return "the site has no host with a monitor any more"
	case !mon.keepsMonitor || m.inQuorum:
		return ""
	case mon.onlyMonitor() && mon.mayHaveDatabase(ctx) != nil:
		return mon.node + " has lost the database of the only monitor"
	case m.stalled(mon.Now()) && len(m.names)-len(gone) <= len(m.names)/2:
		return fmt.Sprintf("the monitor on %s cannot form a quorum without %s, which left the site", mon.node,
			strings.Join(gone, " and "))
	case m.exists || mon.onlyMonitor():
		return ""
	}
	if _, err := mon.clusterMap(ctx); err != nil {
		return mon.node + " has no monitor database, and the other monitors have no quorum from which to copy one"
	}
	return ""
}

// dropLostMessages restarts this host's monitor if it has forwarded a log message that the leader never answered. The
// leader ignores a duplicate, also after an election, and the cluster would report a slow operation forever. The wait
// depends on the rank, so that two monitors do not restart for the same cause at once.
func (mon *monitorDaemon) dropLostMessages(ctx context.Context) error {
	c, m := mon.cache.cachedStatus(), mon.watcher.lastMonitor()
	if c == nil || c.Health.Checks["SLOW_OPS"].Severity == "" || !m.inQuorum || len(m.quorum) < len(m.names) ||
		len(m.names) == 2 || mon.Now().Sub(mon.watcher.dropped).Abs() < time.Hour {
		return nil
	}
	response, err := mon.sockets.AskMonitor(ctx, mon.node, "ops")
	if err != nil || !hasLostMessage(response, float64(60+30*slices.Index(m.names, mon.node))) {
		return err
	}
	mon.watcher.dropped = mon.Now()
	return mon.Machine.StartUnit(ctx, monitorUnitName(mon.node))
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
