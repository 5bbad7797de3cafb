package ceph

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

// monitorDaemon runs the monitor of this host.
type monitorDaemon struct {
	plan
	runner
	client    *cephClient
	cache     *statusCache
	issued    *issuedKeys
	records   *recordStore
	inventory *inventory
	watcher   *watcher
	sockets   sockets
	FreeSpace func() (percent int, err error) // returns that of the state partition
	Now       func() time.Time
}

// errLost is the state in which only an operator can continue: anything automatic would be a second cluster.
var errLost = errors.New("all monitors of Ceph are lost, and no new cluster is created; " +
	"restore them with 'roost ceph rebuild'")

// commandTimeout limits a command to the monitors, which otherwise waits as long as they have no quorum.
const commandTimeout = 30 * time.Second

// monitorSteps returns the steps that run this host's monitor and wait until the cluster responds. One of several
// monitors does not hold up the other daemons of its host; [monitorDaemon.monitorGates] reports its failure.
func (mon *monitorDaemon) monitorSteps() []component.Step {
	steps := []component.Step{{Name: "find OSDs", Check: mon.findOSDs}}
	if mon.hasMonitor && !mon.keepsMonitor {
		steps = append(steps,
			attempt(component.Step{Name: "retire monitor", Check: mon.isMonitorNeeded, Apply: mon.retireMonitor}))
	}
	switch {
	case mon.monHost == "":
		return append(steps, component.Impossible("monitors", errLost))
	case !mon.hasMonitor:
		return steps
	case mon.onlyMonitor():
		steps = append(steps, manualStep("monitor database", mon.mayHaveDatabase), mon.startMonitor())
	default:
		steps = append(steps, attempt(mon.startMonitor()))
	}
	return append(steps,
		attempt(component.Step{Name: "monitor map", Check: mon.hasCurrentMap, Apply: mon.shrinkMap}),
		component.Step{Name: "monitors", Check: mon.reachesMonitors, Limit: 2 * time.Minute, Serves: mon.waitsForPeers})
}

// monitorGates returns the steps that require this host's monitor to be in the quorum.
func (mon *monitorDaemon) monitorGates() []component.Step {
	if !mon.keepsMonitor || mon.onlyMonitor() {
		return nil
	}
	start := mon.startMonitor()
	start.Serves = component.Always
	return []component.Step{start, {Name: "quorum", Check: mon.isInQuorum, Serves: component.Always}}
}

// attempt returns a step that is applied once in each run, and then passes whatever the result.
func attempt(step component.Step) component.Step {
	check, apply, applied := step.Check, step.Apply, false
	step.Serves = nil
	step.Check = func(ctx context.Context) error {
		if applied {
			return nil
		}
		return check(ctx)
	}
	step.Apply = func(ctx context.Context) error {
		applied = true
		_ = apply(ctx) // a later step or an alarm reports the state
		return nil
	}
	return step
}

// onlyMonitor reports whether this host has the only monitor that is not leaving.
func (p plan) onlyMonitor() bool { return p.keepsMonitor && len(p.staying()) == 1 }

// staying returns the names of the monitors that are not leaving.
func (p plan) staying() (names []string) {
	for _, in := range p.placement.Monitors {
		if in.State != api.Leaving {
			names = append(names, in.Name)
		}
	}
	return names
}

// findOSDs records whether a disk has an OSD of this cluster that the host has not adopted yet.
func (mon *monitorDaemon) findOSDs(context.Context) error {
	records, err := mon.records.all()
	var list []disk
	if err == nil && len(records) == 0 {
		list, err = mon.inventory.disks()
	}
	mon.watcher.mu.Lock()
	defer mon.watcher.mu.Unlock()
	mon.watcher.adoptable = slices.ContainsFunc(list, func(d disk) bool { return d.action == adopt })
	mon.watcher.unreadable = nil
	for _, d := range list {
		if d.found == nil && !d.Gone {
			mon.watcher.unreadable = append(mon.watcher.unreadable, d.Path)
		}
	}
	return err
}

// mayHaveDatabase returns nil if the only monitor has its database, or may create the cluster.
func (mon *monitorDaemon) mayHaveDatabase(context.Context) error {
	switch {
	case mon.watcher.hasDatabase(), mon.placement.Revision == 0: // the site has not named a founder yet
		return nil
	case !mon.bootstraps:
		return errLost
	}
	return mon.hasNoOSDs()
}

// hasNoOSDs returns nil unless this host proves that the cluster has existed.
func (mon *monitorDaemon) hasNoOSDs() error {
	list, err := mon.inventory.disks()
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.action == adopt || d.record != nil && d.record.ID >= 0 {
			return fmt.Errorf("disk %s has an OSD of this cluster: %w", d.Path, errLost)
		}
	}
	return nil
}

// startMonitor returns the step that starts the monitor, after it has created a missing database.
func (mon *monitorDaemon) startMonitor() component.Step {
	step := mon.start(monitorUnit(mon.plan), "monitor", 2*time.Minute)
	check, start := step.Check, step.Apply
	step.Check = func(ctx context.Context) error {
		switch {
		case mon.watcher.hasDatabase():
			return check(ctx)
		case mon.keepsMonitor:
			return errors.New("this host has no monitor database yet")
		}
		return nil // it has just been retired
	}
	step.Apply = func(ctx context.Context) error {
		if !mon.watcher.hasDatabase() {
			if err := mon.createDatabase(ctx); err != nil {
				return err
			}
		}
		return start(ctx)
	}
	return step
}

// createDatabase creates the cluster on its founder. Every other monitor needs the map from a quorum of others, so it
// can only join them.
func (mon *monitorDaemon) createDatabase(ctx context.Context) error {
	if err := mon.stopTasks(ctx); err != nil || mon.watcher.hasDatabase() {
		return err
	}
	if err := mon.setAside(ctx, "incomplete"); err != nil {
		return err
	}
	switch {
	case mon.onlyMonitor() && mon.bootstraps:
		if err := mon.hasNoOSDs(); err != nil {
			return err
		}
		return mon.runTask(ctx, foundUnit(mon.plan, mon.issued.fsid()))
	case mon.onlyMonitor():
		return errors.New("the site has not allowed this host to create the cluster yet")
	}
	within, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if err := mon.client.AsBootstrap().Do(within, SaveMonitorMap(mon.path(monmapFile))); err != nil {
		return fmt.Errorf("cannot join the other monitors: %w", err)
	}
	return mon.runTask(ctx, joinUnit(mon.plan))
}

// stopTasks stops the tasks of an interrupted run that would yet create a database.
func (mon *monitorDaemon) stopTasks(ctx context.Context) error {
	for _, name := range []string{taskFound, taskJoin, taskRebuild} {
		if err := mon.Machine.StopUnit(ctx, name+".service"); err != nil {
			return err
		}
	}
	return nil
}

// runTask runs a unit to its end. Tasks are units because they need the user ceph.
func (mon *monitorDaemon) runTask(ctx context.Context, u component.Unit) error {
	if err := u.File().Write(mon.Root); err != nil {
		return err
	}
	if err := mon.Machine.RunUnit(ctx, u.Name); err != nil {
		return fmt.Errorf("%w ('roost host logs HOST --unit %s')", err, u.Name)
	}
	mon.watcher.observeMonitor(ctx)
	return os.Remove(mon.path(u.File().Path))
}

// setAside stops the monitor and renames its directory, if there is one.
func (mon *monitorDaemon) setAside(ctx context.Context, suffix string) error {
	if err := mon.Machine.StopUnit(ctx, monitorUnit(mon.plan).Name); err != nil {
		return err
	}
	if _, err := os.Stat(mon.path(monitorDir(mon.node))); os.IsNotExist(err) {
		return nil
	}
	return mon.runTask(ctx, setAsideUnit(mon.plan, suffix))
}

// clusterMap returns the names in the map of the monitors that have a quorum.
func (mon *monitorDaemon) clusterMap(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return mon.client.AsBootstrap().MonitorNames(ctx)
}

// isMonitorNeeded returns nil unless the cluster has removed this host's monitor. Until then it may be part of the
// majority, regardless of the placement.
func (mon *monitorDaemon) isMonitorNeeded(ctx context.Context) error {
	if m := mon.watcher.observeMonitor(ctx); !m.exists || m.inQuorum && len(m.names) > 1 || mon.monHost == "" {
		return nil
	}
	if names, err := mon.clusterMap(ctx); err != nil || len(names) == 0 || slices.Contains(names, mon.node) {
		return nil
	}
	return errors.New("the cluster has removed the monitor of this host")
}

func (mon *monitorDaemon) retireMonitor(ctx context.Context) error {
	if err := mon.setAside(ctx, "removed"); err != nil {
		return err
	}
	return mon.removeUnit(ctx, monitorUnit(mon.plan).Name)
}

// nextRemoval returns a leaving monitor that this host should remove from the map now, or "". offline means that it
// is the other of two and does not respond, so that only the database can be edited.
func nextRemoval(p plan, m monitorState, now time.Time) (name string, offline bool) {
	leaves := func(name string) bool {
		return !slices.Contains(p.staying(), name) &&
			slices.ContainsFunc(p.placement.Monitors, func(in api.Instance) bool { return in.Name == name })
	}
	i := slices.IndexFunc(m.names, leaves)
	if i < 0 || !p.keepsMonitor || !slices.Contains(m.names, p.node) {
		return "", false
	}
	if len(m.names) == 2 && m.stalled(now) {
		return m.names[i], true
	}
	left := slices.DeleteFunc(slices.Clone(m.quorum), leaves)
	if len(left) > (len(m.names)-1)/2 && left[0] == p.node {
		return m.names[i], false
	}
	return "", false
}

func (mon *monitorDaemon) hasCurrentMap(ctx context.Context) error {
	if name, _ := nextRemoval(mon.plan, mon.watcher.observeMonitor(ctx), mon.Now()); name != "" {
		return fmt.Errorf("monitor %s is leaving, but is still in the map", name)
	}
	return nil
}

// shrinkMap removes a leaving monitor. The offline edit is one transaction, and the monitor is started by the usual
// step after a power cut at any point.
func (mon *monitorDaemon) shrinkMap(ctx context.Context) error {
	name, offline := nextRemoval(mon.plan, mon.watcher.observeMonitor(ctx), mon.Now())
	if name == "" {
		return nil
	}
	if !offline {
		ctx, cancel := context.WithTimeout(ctx, commandTimeout)
		defer cancel()
		own := identity{User: userMonitor, Keyring: mon.path(monitorDir(mon.node) + "/keyring")}
		return mon.client.As(own).Do(ctx, RemoveMonitor(name))
	}
	return mon.isolateMonitor(ctx)
}

// isolateMonitor restarts the monitor with a map that has only itself.
func (mon *monitorDaemon) isolateMonitor(ctx context.Context) error {
	if err := mon.Machine.StopUnit(ctx, monitorUnit(mon.plan).Name); err != nil {
		return err
	}
	return errors.Join(mon.runTask(ctx, isolateUnit(mon.plan, mon.issued.fsid(), "")),
		mon.Machine.StartUnit(ctx, monitorUnit(mon.plan).Name))
}

// isInQuorum returns nil if this host's monitor is in the quorum.
func (mon *monitorDaemon) isInQuorum(ctx context.Context) error {
	m := mon.watcher.observeMonitor(ctx)
	switch {
	case m.participates(mon.Now()):
		return nil
	case !m.running:
		return fmt.Errorf("monitor %s does not respond", mon.node)
	}
	return fmt.Errorf("monitor %s has no quorum; it needs %d of the monitors %s", mon.node, len(m.names)/2+1,
		strings.Join(m.names, ", "))
}

// reachesMonitors returns nil if the cluster responds. The other monitors are asked only if this host's is late.
func (mon *monitorDaemon) reachesMonitors(ctx context.Context) error {
	err := mon.isInQuorum(ctx)
	m := mon.watcher.lastMonitor()
	if err == nil || mon.onlyMonitor() || m.exists && mon.keepsMonitor && mon.Now().Sub(m.since) < electionTime/2 {
		return err
	}
	if _, failed := mon.clusterMap(ctx); failed == nil {
		return nil
	}
	if !m.exists {
		return errors.New("this host has no monitor database, and the other monitors have no quorum; " +
			"start their hosts, or run 'roost ceph rebuild' if they are lost")
	}
	return err
}

// waitsForPeers reports whether this host's monitor works, and only other hosts are missing for a quorum.
func (mon *monitorDaemon) waitsForPeers(context.Context) bool {
	m := mon.watcher.lastMonitor()
	return m.running && len(m.names) > 1 && (m.hadQuorum || m.stalled(mon.Now()))
}
