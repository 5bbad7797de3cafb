package monitor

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
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
)

// Daemon runs the monitor of this host.
type Daemon struct {
	plan.Plan
	units.Runner
	Client    *client.Client
	Cache     *client.Cache
	Issued    *keystore.Keys
	Records   *osd.Store
	Inventory *osd.Inventory
	Watcher   *Watcher
	Sockets   client.Sockets
	FreeSpace func() (percent int, err error) // free space of the state partition
	Now       func() time.Time
}

// errLost is the state in which only an operator can continue: anything automatic would be a second cluster.
var errLost = errors.New("all monitors of Ceph are lost, and no new cluster is created; " +
	"restore them with 'roost ceph rebuild'")

// commandTimeout limits a command to the monitors, which otherwise waits as long as they have no quorum.
const commandTimeout = 30 * time.Second

// Steps returns the steps that run this host's monitor and wait until the cluster responds. One of several
// monitors does not hold up the other daemons of its host; [Daemon.Gates] reports its failure.
func (mon *Daemon) Steps() []component.Step {
	steps := []component.Step{{Name: "find OSDs", Check: mon.findOSDs}}
	if mon.HasMonitor && !mon.KeepsMonitor {
		steps = append(steps,
			attempt(component.Step{Name: "retire monitor", Check: mon.isMonitorNeeded, Apply: mon.retireMonitor}))
	}
	switch {
	case mon.MonHost == "":
		return append(steps, component.Impossible("monitors", errLost))
	case !mon.HasMonitor:
		return steps
	case mon.OnlyMonitor():
		steps = append(steps, units.ManualStep("monitor database", mon.mayHaveDatabase), mon.startMonitor())
	default:
		steps = append(steps, attempt(mon.startMonitor()))
	}
	return append(steps,
		attempt(component.Step{Name: "monitor map", Check: mon.hasCurrentMap, Apply: mon.shrinkMap}),
		attempt(component.Step{Name: "monitor rank", Check: mon.hasRank, Apply: mon.takeLastRank}),
		component.Step{Name: "monitors", Check: mon.reachesMonitors, Limit: 2 * time.Minute, Serves: mon.waitsForPeers})
}

// Gates returns the steps that require this host's monitor to be in the quorum.
func (mon *Daemon) Gates() []component.Step {
	if !mon.KeepsMonitor || mon.OnlyMonitor() {
		return nil
	}
	start := mon.startMonitor()
	start.Serves = component.Always
	return []component.Step{start, {Name: "quorum", Check: mon.isInQuorum, Serves: component.Always}}
}

// attempt returns a step that is applied once in each run, and then passes whatever the result.
func attempt(step component.Step) component.Step {
	check := step.Check
	apply := step.Apply
	applied := false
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

// findOSDs records whether a disk has an OSD of this cluster that the host has not adopted yet.
func (mon *Daemon) findOSDs(context.Context) error {
	records, err := mon.Records.All()
	var list []osd.Disk
	if err == nil && len(records) == 0 {
		list, err = mon.Inventory.Disks()
	}
	mon.Watcher.mu.Lock()
	defer mon.Watcher.mu.Unlock()
	mon.Watcher.adoptable = slices.ContainsFunc(list, func(d osd.Disk) bool { return d.Action == osd.Adopt })
	mon.Watcher.unreadable = nil
	for _, d := range list {
		if d.Found == nil && !d.Gone {
			mon.Watcher.unreadable = append(mon.Watcher.unreadable, d.Path)
		}
	}
	return err
}

// mayHaveDatabase returns nil if the only monitor has its database, or may create the cluster.
func (mon *Daemon) mayHaveDatabase(context.Context) error {
	switch {
	case mon.Watcher.HasDatabase(), mon.Placement.Revision == 0: // the site has not named a founder yet
		return nil
	case !mon.Bootstraps:
		return errLost
	}
	return mon.hasNoOSDs()
}

// hasNoOSDs returns nil unless this host proves that the cluster has existed.
func (mon *Daemon) hasNoOSDs() error {
	list, err := mon.Inventory.Disks()
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.Action == osd.Adopt || d.Record != nil && d.Record.ID >= 0 {
			return fmt.Errorf("disk %s has an OSD of this cluster: %w", d.Path, errLost)
		}
	}
	return nil
}

// startMonitor returns the step that starts the monitor, after it has created a missing database.
func (mon *Daemon) startMonitor() component.Step {
	step := mon.Start(Unit(mon.Plan), "monitor", 2*time.Minute)
	check := step.Check
	start := step.Apply
	step.Check = func(ctx context.Context) error {
		switch {
		case mon.Watcher.HasDatabase():
			return check(ctx)
		case mon.KeepsMonitor:
			return errors.New("this host has no monitor database yet")
		}
		return nil // it has just been retired
	}
	step.Apply = func(ctx context.Context) error {
		if !mon.Watcher.HasDatabase() {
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
func (mon *Daemon) createDatabase(ctx context.Context) error {
	if err := mon.stopTasks(ctx); err != nil || mon.Watcher.HasDatabase() {
		return err
	}
	if err := mon.setAside(ctx, "incomplete"); err != nil {
		return err
	}
	switch {
	case mon.OnlyMonitor() && mon.Bootstraps:
		if err := mon.hasNoOSDs(); err != nil {
			return err
		}
		return mon.RunTask(ctx, foundUnit(mon.Plan, mon.Issued.FSID()))
	case mon.OnlyMonitor():
		return errors.New("the site has not allowed this host to create the cluster yet")
	}
	within, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if err := mon.Client.AsBootstrap().Do(within, client.SaveMonitorMap(mon.Path(monmapFile))); err != nil {
		return fmt.Errorf("cannot join the other monitors: %w", err)
	}
	return mon.RunTask(ctx, joinUnit(mon.Plan))
}

// stopTasks stops the tasks of an interrupted run that would yet create a database.
func (mon *Daemon) stopTasks(ctx context.Context) error {
	for _, name := range []string{taskFound, taskJoin, taskRebuild} {
		if err := mon.Machine.StopUnit(ctx, name+".service"); err != nil {
			return err
		}
	}
	return nil
}

// RunTask runs a unit to its end. Tasks are units because they need the user ceph.
func (mon *Daemon) RunTask(ctx context.Context, u component.Unit) error {
	if err := u.File().Write(mon.Root); err != nil {
		return err
	}
	if err := mon.Machine.RunUnit(ctx, u.Name); err != nil {
		return fmt.Errorf("%w ('roost host logs HOST --unit %s')", err, u.Name)
	}
	mon.Watcher.observeMonitor(ctx)
	return os.Remove(mon.Path(u.File().Path))
}

// setAside stops the monitor and renames its directory, if there is one.
func (mon *Daemon) setAside(ctx context.Context, suffix string) error {
	if err := mon.Machine.StopUnit(ctx, Unit(mon.Plan).Name); err != nil {
		return err
	}
	if _, err := os.Stat(mon.Path(units.MonitorDir(mon.Node))); os.IsNotExist(err) {
		return nil
	}
	return mon.RunTask(ctx, setAsideUnit(mon.Plan, suffix))
}

// clusterMap returns the names in the map of the monitors that have a quorum.
func (mon *Daemon) clusterMap(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return mon.Client.AsBootstrap().MonitorNames(ctx)
}

// isMonitorNeeded returns nil unless the cluster has removed this host's monitor. Until then it may be part of the
// majority, regardless of the placement.
func (mon *Daemon) isMonitorNeeded(ctx context.Context) error {
	if m := mon.Watcher.observeMonitor(ctx); !m.Exists || m.inQuorum && len(m.names) > 1 || mon.MonHost == "" {
		return nil
	}
	if names, err := mon.clusterMap(ctx); err != nil || len(names) == 0 || slices.Contains(names, mon.Node) {
		return nil
	}
	return errors.New("the cluster has removed the monitor of this host")
}

func (mon *Daemon) retireMonitor(ctx context.Context) error {
	if err := mon.setAside(ctx, "removed"); err != nil {
		return err
	}
	return mon.RemoveUnit(ctx, Unit(mon.Plan).Name)
}

// nextRemoval returns a leaving monitor that this host should remove from the map now, or "". offline means that it
// is the other of two and does not respond, so that only the database can be edited.
func nextRemoval(p plan.Plan, m State, now time.Time) (name string, offline bool) {
	leaves := func(name string) bool {
		return !slices.Contains(p.Staying(), name) &&
			slices.ContainsFunc(p.Placement.Monitors, func(in api.Instance) bool { return in.Name == name })
	}
	i := slices.IndexFunc(m.names, leaves)
	if i < 0 || !p.KeepsMonitor || !slices.Contains(m.names, p.Node) {
		return "", false
	}
	if len(m.names) == 2 && m.stalled(now) {
		return m.names[i], true
	}
	left := slices.DeleteFunc(slices.Clone(m.quorum), leaves)
	if len(left) > (len(m.names)-1)/2 && left[0] == p.Node {
		return m.names[i], false
	}
	return "", false
}

func (mon *Daemon) hasCurrentMap(ctx context.Context) error {
	if name, _ := nextRemoval(mon.Plan, mon.Watcher.observeMonitor(ctx), mon.Now()); name != "" {
		return fmt.Errorf("monitor %s is leaving, but is still in the map", name)
	}
	return nil
}

// shrinkMap removes a leaving monitor. The offline edit is one transaction, and the monitor is started by the usual
// step after a power cut at any point.
func (mon *Daemon) shrinkMap(ctx context.Context) error {
	name, offline := nextRemoval(mon.Plan, mon.Watcher.observeMonitor(ctx), mon.Now())
	if name == "" {
		return nil
	}
	if !offline {
		return mon.changeMap(ctx, client.RemoveMonitor(name))
	}
	return mon.isolateMonitor(ctx)
}

// changeMap runs a command with the monitors' own key.
func (mon *Daemon) changeMap(ctx context.Context, command client.Command) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	own := client.Identity{User: cephx.UserMonitor, Keyring: mon.Path(units.MonitorDir(mon.Node) + "/keyring")}
	return mon.Client.As(own).Do(ctx, command)
}

// lastRank is the rank of the tiebreaker, with which it never leads.
const lastRank = 2

// hasRank returns nil unless this host's monitor is the tiebreaker and could lead. A new rank causes an election, so it
// waits until all monitors are in the quorum.
func (mon *Daemon) hasRank(context.Context) error {
	m := mon.Watcher.Last()
	if mon.Placement.Tiebreaker() == mon.Node && len(m.quorum) == lastRank+1 && m.names[lastRank] != mon.Node {
		return errors.New("the monitor of the witness could become the leader")
	}
	return nil
}

func (mon *Daemon) takeLastRank(ctx context.Context) error {
	return mon.changeMap(ctx, client.SetMonitorRank(mon.Node, lastRank))
}

// isolateMonitor restarts the monitor with a map that has only itself.
func (mon *Daemon) isolateMonitor(ctx context.Context) error {
	if err := mon.Machine.StopUnit(ctx, Unit(mon.Plan).Name); err != nil {
		return err
	}
	return errors.Join(mon.RunTask(ctx, isolateUnit(mon.Plan, mon.Issued.FSID(), "")),
		mon.Machine.StartUnit(ctx, Unit(mon.Plan).Name))
}

// isInQuorum returns nil if this host's monitor is in the quorum.
func (mon *Daemon) isInQuorum(ctx context.Context) error {
	m := mon.Watcher.observeMonitor(ctx)
	switch {
	case m.participates(mon.Now()):
		return nil
	case !m.running:
		return fmt.Errorf("monitor %s does not respond", mon.Node)
	}
	return fmt.Errorf("monitor %s has no quorum; it needs %d of the monitors %s", mon.Node, len(m.names)/2+1,
		strings.Join(m.names, ", "))
}

// reachesMonitors returns nil if the cluster responds. The other monitors are asked only if this host's is late.
func (mon *Daemon) reachesMonitors(ctx context.Context) error {
	err := mon.isInQuorum(ctx)
	m := mon.Watcher.Last()
	if err == nil || mon.OnlyMonitor() || m.Exists && mon.KeepsMonitor && mon.Now().Sub(m.since) < electionTime/2 {
		return err
	}
	if _, failed := mon.clusterMap(ctx); failed == nil {
		return nil
	}
	if !m.Exists {
		return errors.New("this host has no monitor database, and the other monitors have no quorum; " +
			"start their hosts, or run 'roost ceph rebuild' if they are lost")
	}
	return err
}

// waitsForPeers reports whether this host's monitor works, and only other hosts are missing for a quorum.
func (mon *Daemon) waitsForPeers(context.Context) bool {
	m := mon.Watcher.Last()
	return m.running && len(m.names) > 1 && (m.hadQuorum || m.stalled(mon.Now()))
}

// KeySteps returns the step that gives the monitor its key. All monitors do that together, and have no quorum
// until most have restarted. Clients keep their connections to the OSDs meanwhile.
func (mon *Daemon) KeySteps() []component.Step {
	if mon.LastGeneration() == 0 || !mon.KeepsMonitor {
		return nil
	}
	file := units.MonitorDir(mon.Node) + "/keyring"
	check := func(context.Context) error {
		keys, err := mon.Issued.All()
		if err != nil || !mon.Watcher.HasDatabase() {
			return err
		}
		if have, _ := os.ReadFile(mon.Path(file)); !strings.Contains(string(have), keys[mon.MonitorKey]) {
			return errors.New("the monitor does not have its current key yet")
		}
		return nil
	}
	return []component.Step{{Name: "monitor key", Check: check, Serves: component.Always,
		Apply: func(ctx context.Context) error {
			if err := mon.Machine.StopUnit(ctx, units.MonitorName(mon.Node)); err != nil {
				return err
			}
			return mon.RunTask(ctx, units.Task("ceph-mon-key", "Replace the key of the Ceph monitor",
				[][2]string{{"monitor", monitorKeyring}}, "install -m 0600 %d/monitor "+file, "sync "+file))
		}}}
}

// Reset renames the database of this host's monitor. The steps then copy that of the others.
func (mon *Daemon) Reset(ctx context.Context) error {
	const failed, rebuild = "cannot reset the monitor of host %s: ", "'roost ceph rebuild --force'"
	switch {
	case !mon.KeepsMonitor:
		return fmt.Errorf(failed+"it has none; see 'roost site status'", mon.Node)
	case mon.OnlyMonitor():
		return fmt.Errorf(failed+"it is the only one; if it is damaged, run "+rebuild, mon.Node)
	}
	switch c, err := mon.Cache.Recent(ctx, 0); {
	case err != nil:
		return fmt.Errorf(failed+"the others have no quorum; start their hosts, or run "+rebuild+" (%w)", mon.Node, err)
	case slices.Contains(c.Quorum, mon.Node):
		return fmt.Errorf(failed+"it is in the quorum, and needs no repair", mon.Node)
	}
	return mon.setAside(ctx, "damaged")
}

// A host's daemons move to another storage address when the placement orders it. One of several monitors first leaves
// the cluster, and then joins it again. The only monitor edits its map instead.

// MoveSteps returns the step that gives the only monitor the address of the placement.
func (mon *Daemon) MoveSteps() []component.Step {
	if !mon.Monitor.IsValid() || !mon.KeepsMonitor || len(mon.Placement.Monitors) > 1 {
		return nil
	}
	moved := func(m State) bool { return len(m.names) == 1 && m.address != mon.Monitor }
	check := func(ctx context.Context) error {
		if m := mon.Watcher.observeMonitor(ctx); moved(m) {
			return fmt.Errorf("monitor %s is at %s instead of %s", mon.Node, m.address, mon.Monitor)
		}
		return mon.isInQuorum(ctx)
	}
	apply := func(ctx context.Context) error {
		if !moved(mon.Watcher.observeMonitor(ctx)) {
			return nil
		}
		return mon.isolateMonitor(ctx)
	}
	return []component.Step{{Name: "monitor address", Check: check, Apply: apply, Limit: 2 * time.Minute}}
}
