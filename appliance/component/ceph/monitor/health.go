package monitor

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/ceph/units"
)

// Free space of the state partition, in percent, at which a monitor warns and at which it does not start. The partition
// is shared and large, so Ceph's defaults of 30 and 5 do not suit it.
const (
	SpaceLow  = 5
	SpaceStop = 2
)

// AddFaults adds the conditions of this host's monitor, and that of the loss of too many monitors.
func (mon *Daemon) AddFaults(ctx context.Context, f *component.Faults) {
	m := mon.Watcher.observeMonitor(ctx)
	if free, err := mon.FreeSpace(); mon.KeepsMonitor && err == nil && free <= SpaceLow {
		f.Add("ceph-monitor-full", f.Host, nil, fmt.Sprintf("%s: only %d %% of /var is free, and the monitor does not "+
			"start with %d %% or less; free space there, and it recovers by itself", mon.Node, free, SpaceStop))
	}
	if reason := mon.lostMonitors(ctx, m); reason != "" {
		f.Add("ceph-monitors-lost", "ceph", nil, reason)
		return
	}
	if err := mon.isInQuorum(ctx); err != nil && mon.KeepsMonitor && !mon.OnlyMonitor() {
		f.Add("ceph-monitor-down", f.Host, nil, mon.Node+": "+err.Error())
	}
}

// lostMonitors returns why the monitors may never have a quorum again, or "".
func (mon *Daemon) lostMonitors(ctx context.Context, m State) string {
	staying := mon.Staying()
	gone := slices.DeleteFunc(slices.Clone(m.names), func(name string) bool { return slices.Contains(staying, name) })
	switch {
	case mon.MonHost == "" && mon.Manages:
		return "the site has no host with a monitor any more"
	case !mon.KeepsMonitor || m.inQuorum:
		return ""
	case mon.OnlyMonitor() && mon.mayHaveDatabase(ctx) != nil:
		return mon.Node + " has lost the database of the only monitor"
	case m.stalled(mon.Now()) && len(m.names)-len(gone) <= len(m.names)/2:
		return fmt.Sprintf("the monitor on %s cannot form a quorum without %s, which left the site", mon.Node,
			strings.Join(gone, " and "))
	case m.Exists || mon.OnlyMonitor():
		return ""
	}
	if _, err := mon.clusterMap(ctx); err != nil {
		return mon.Node + " has no monitor database, and the other monitors have no quorum from which to copy one"
	}
	return ""
}

// DropLostMessages restarts this host's monitor if it has forwarded a log message that the leader never answered. The
// leader ignores a duplicate, also after an election, and the cluster would report a slow operation forever. The wait
// depends on the rank, so that two monitors do not restart for the same cause at once.
func (mon *Daemon) DropLostMessages(ctx context.Context) error {
	c := mon.Cache.Cached()
	m := mon.Watcher.Last()
	if c == nil || c.Health.Checks["SLOW_OPS"].Severity == "" || !m.inQuorum || len(m.quorum) < len(m.names) ||
		len(m.names) == 2 || mon.Now().Sub(mon.Watcher.dropped).Abs() < time.Hour {
		return nil
	}
	response, err := mon.Sockets.AskMonitor(ctx, mon.Node, "ops")
	if err != nil || !hasLostMessage(response, float64(60+30*slices.Index(m.names, mon.Node))) {
		return err
	}
	mon.Watcher.dropped = mon.Now()
	return mon.Machine.StartUnit(ctx, units.MonitorName(mon.Node))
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
