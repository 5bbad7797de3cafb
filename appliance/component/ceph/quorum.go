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

// errLost is the state in which only an operator can continue: anything automatic would be a second cluster.
var errLost = errors.New("all monitors of Ceph are lost, and no new cluster is created; " +
	"restore them with 'roost ceph rebuild'")

// commandTimeout limits a command to the monitors, which otherwise waits as long as they have no quorum.
const commandTimeout = 30 * time.Second

// monitorSteps returns the steps that run this host's monitor and wait until the cluster responds. One of several
// monitors does not hold up the other daemons of its host; [reconciler.monitorGates] reports its failure.
func (b *reconciler) monitorSteps() []component.Step {
	steps := []component.Step{{Name: "find OSDs", Check: b.findOSDs}}
	if b.hasMonitor && !b.keepsMonitor {
		steps = append(steps,
			attempt(component.Step{Name: "retire monitor", Check: b.isMonitorNeeded, Apply: b.retireMonitor}))
	}
	switch {
	case b.monHost == "":
		return append(steps, component.Impossible("monitors", errLost))
	case !b.hasMonitor:
		return steps
	case b.onlyMonitor():
		steps = append(steps, b.manualStep("monitor database", b.mayHaveDatabase), b.startMonitor())
	default:
		steps = append(steps, attempt(b.startMonitor()))
	}
	return append(steps,
		attempt(component.Step{Name: "monitor map", Check: b.hasCurrentMap, Apply: b.shrinkMap}),
		component.Step{Name: "monitors", Check: b.reachesMonitors, Limit: 2 * time.Minute, Serves: b.waitsForPeers})
}

// monitorGates returns the steps that require this host's monitor to be in the quorum.
func (b *reconciler) monitorGates() []component.Step {
	if !b.keepsMonitor || b.onlyMonitor() {
		return nil
	}
	start := b.startMonitor()
	start.Serves = component.Always
	return []component.Step{start, {Name: "quorum", Check: b.isInQuorum, Serves: component.Always}}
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
func (b *reconciler) findOSDs(context.Context) error {
	records, err := b.records()
	var list []disk
	if err == nil && len(records) == 0 {
		list, err = b.disks()
	}
	b.seen.mu.Lock()
	defer b.seen.mu.Unlock()
	b.seen.adoptable = slices.ContainsFunc(list, func(d disk) bool { return d.action == adopt })
	b.seen.unreadable = nil
	for _, d := range list {
		if d.found == nil && !d.Gone {
			b.seen.unreadable = append(b.seen.unreadable, d.Path)
		}
	}
	return err
}

// mayHaveDatabase returns nil if the only monitor has its database, or may create the cluster.
func (b *reconciler) mayHaveDatabase(context.Context) error {
	switch {
	case b.hasDatabase(), b.placement.Revision == 0: // the site has not named a founder yet
		return nil
	case !b.bootstraps:
		return errLost
	}
	return b.hasNoOSDs()
}

// hasNoOSDs returns nil unless this host proves that the cluster has existed.
func (b *reconciler) hasNoOSDs() error {
	list, err := b.disks()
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
func (b *reconciler) startMonitor() component.Step {
	step := b.start(b.monitorUnit(), "monitor", 2*time.Minute)
	check, start := step.Check, step.Apply
	step.Check = func(ctx context.Context) error {
		switch {
		case b.hasDatabase():
			return check(ctx)
		case b.keepsMonitor:
			return errors.New("this host has no monitor database yet")
		}
		return nil // it has just been retired
	}
	step.Apply = func(ctx context.Context) error {
		if !b.hasDatabase() {
			if err := b.createDatabase(ctx); err != nil {
				return err
			}
		}
		return start(ctx)
	}
	return step
}

// createDatabase creates the cluster on its founder. Every other monitor needs the map from a quorum of others, so it
// can only join them.
func (b *reconciler) createDatabase(ctx context.Context) error {
	if err := b.stopTasks(ctx); err != nil || b.hasDatabase() {
		return err
	}
	if err := b.setAside(ctx, "incomplete"); err != nil {
		return err
	}
	switch {
	case b.onlyMonitor() && b.bootstraps:
		if err := b.hasNoOSDs(); err != nil {
			return err
		}
		return b.runTask(ctx, b.foundUnit(b.fsid()))
	case b.onlyMonitor():
		return errors.New("the site has not allowed this host to create the cluster yet")
	}
	within, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if _, err := b.ceph(within, nil, b.asBootstrap("mon", "getmap", "--out-file", b.path(monmapFile))...); err != nil {
		return fmt.Errorf("cannot join the other monitors: %w", err)
	}
	return b.runTask(ctx, b.joinUnit())
}

// stopTasks stops the tasks of an interrupted run that would yet create a database.
func (b *reconciler) stopTasks(ctx context.Context) error {
	for _, name := range []string{taskFound, taskJoin, taskRebuild} {
		if err := b.Machine.StopUnit(ctx, name+".service"); err != nil {
			return err
		}
	}
	return nil
}

// runTask runs a unit to its end. Tasks are units because they need the user ceph.
func (b *reconciler) runTask(ctx context.Context, u component.Unit) error {
	if err := u.File().Write(b.Root); err != nil {
		return err
	}
	if err := b.Machine.RunUnit(ctx, u.Name); err != nil {
		return fmt.Errorf("%w ('roost host logs HOST --unit %s')", err, u.Name)
	}
	b.observeMonitor(ctx)
	return os.Remove(b.path(u.File().Path))
}

// setAside stops the monitor and renames its directory, if there is one.
func (b *reconciler) setAside(ctx context.Context, suffix string) error {
	if err := b.Machine.StopUnit(ctx, b.monitorUnit().Name); err != nil {
		return err
	}
	if _, err := os.Stat(b.path(monitorDir(b.node))); os.IsNotExist(err) {
		return nil
	}
	return b.runTask(ctx, b.setAsideUnit(suffix))
}

// clusterMap returns the names in the map of the monitors that have a quorum.
func (b *reconciler) clusterMap(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var dump monitorMap
	err := b.query(ctx, &dump, b.asBootstrap("mon", "dump")...)
	return dump.names(), err
}

// isMonitorNeeded returns nil unless the cluster has removed this host's monitor. Until then it may be part of the
// majority, regardless of the placement.
func (b *reconciler) isMonitorNeeded(ctx context.Context) error {
	if m := b.observeMonitor(ctx); !m.exists || m.inQuorum && len(m.names) > 1 || b.monHost == "" {
		return nil
	}
	if names, err := b.clusterMap(ctx); err != nil || len(names) == 0 || slices.Contains(names, b.node) {
		return nil
	}
	return errors.New("the cluster has removed the monitor of this host")
}

func (b *reconciler) retireMonitor(ctx context.Context) error {
	if err := b.setAside(ctx, "removed"); err != nil {
		return err
	}
	return b.removeUnit(ctx, b.monitorUnit().Name)
}

// nextRemoval returns a leaving monitor that this host should remove from the map now, or "". offline means that it
// is the other of two and does not respond, so that only the database can be edited.
func (p plan) nextRemoval(m monitorState, now time.Time) (name string, offline bool) {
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

func (b *reconciler) hasCurrentMap(ctx context.Context) error {
	if name, _ := b.nextRemoval(b.observeMonitor(ctx), b.Now()); name != "" {
		return fmt.Errorf("monitor %s is leaving, but is still in the map", name)
	}
	return nil
}

// shrinkMap removes a leaving monitor. The offline edit is one transaction, and the monitor is started by the usual
// step after a power cut at any point.
func (b *reconciler) shrinkMap(ctx context.Context) error {
	name, offline := b.nextRemoval(b.observeMonitor(ctx), b.Now())
	if name == "" {
		return nil
	}
	if !offline {
		ctx, cancel := context.WithTimeout(ctx, commandTimeout)
		defer cancel()
		_, err := b.ceph(ctx, nil, "--name", userMonitor, "--keyring", b.path(monitorDir(b.node)+"/keyring"),
			"mon", "remove", name)
		return err
	}
	return b.isolateMonitor(ctx)
}

// isolateMonitor restarts the monitor with a map that has only itself.
func (b *reconciler) isolateMonitor(ctx context.Context) error {
	if err := b.Machine.StopUnit(ctx, b.monitorUnit().Name); err != nil {
		return err
	}
	return errors.Join(b.runTask(ctx, b.isolateUnit(b.fsid(), "")), b.Machine.StartUnit(ctx, b.monitorUnit().Name))
}

// isInQuorum returns nil if this host's monitor is in the quorum.
func (b *reconciler) isInQuorum(ctx context.Context) error {
	m := b.observeMonitor(ctx)
	switch {
	case m.participates(b.Now()):
		return nil
	case !m.running:
		return fmt.Errorf("monitor %s does not respond", b.node)
	}
	return fmt.Errorf("monitor %s has no quorum; it needs %d of the monitors %s", b.node, len(m.names)/2+1,
		strings.Join(m.names, ", "))
}

// reachesMonitors returns nil if the cluster responds. The other monitors are asked only if this host's is late.
func (b *reconciler) reachesMonitors(ctx context.Context) error {
	err := b.isInQuorum(ctx)
	m := b.lastMonitor()
	if err == nil || b.onlyMonitor() || m.exists && b.keepsMonitor && b.Now().Sub(m.since) < electionTime/2 {
		return err
	}
	if _, failed := b.clusterMap(ctx); failed == nil {
		return nil
	}
	if !m.exists {
		return errors.New("this host has no monitor database, and the other monitors have no quorum; " +
			"start their hosts, or run 'roost ceph rebuild' if they are lost")
	}
	return err
}

// waitsForPeers reports whether this host's monitor works, and only other hosts are missing for a quorum.
func (b *reconciler) waitsForPeers(context.Context) bool {
	m := b.lastMonitor()
	return m.running && len(m.names) > 1 && (m.hadQuorum || m.stalled(b.Now()))
}
