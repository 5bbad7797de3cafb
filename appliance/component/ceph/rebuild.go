package ceph

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

// rebuildProgress is this host's part in a rebuild. It is kept in memory only, because each step can be repeated.
type rebuildProgress struct {
	id      int64
	step    string
	blocker string
	status  *api.RebuildStatus // nil until the daemons are stopped and the maps are read
}

func (r rebuildProgress) report(current *api.Rebuild, status *api.ServiceStatus) {
	if current == nil || current.ID != r.id {
		return
	}
	status.Monitor.Rebuild = r.status
	status.Operations = append(status.Operations,
		api.Operation{Kind: "rebuild", Subject: name, Step: r.step, Blocker: r.blocker})
}

// progress changes and returns this host's part in the current rebuild.
func (b *reconciler) progress(change func(*rebuildProgress)) rebuildProgress {
	b.seen.mu.Lock()
	defer b.seen.mu.Unlock()
	if id := b.placement.Rebuild.ID; b.seen.rebuild.id != id {
		b.seen.rebuild = rebuildProgress{id: id}
	}
	if change != nil {
		change(&b.seen.rebuild)
	}
	return b.seen.rebuild
}

// rebuildSteps replace all others during a rebuild. The last one waits until the site advances it.
func (b *reconciler) rebuildSteps() []component.Step {
	steps := []component.Step{{Name: "stop daemons", Check: b.hasStoppedDaemons, Apply: b.stopDaemons}}
	switch {
	case b.placement.Rebuild.State == api.Collecting:
		steps = append(steps, b.reportStep("read maps", false, b.readEpochs))
	case b.rebuilds:
		steps = append(steps,
			component.Step{Name: "restore monitor database", Check: b.hasRestoredDatabase, Apply: b.restoreDatabase},
			b.start(b.monitorUnit(), "start monitor", 2*time.Minute),
			component.Step{Name: "quorum", Check: b.isInQuorum, Limit: 5 * time.Minute},
			b.reportStep("restore keys and file system", true, b.completeDatabase))
	default:
		steps = append(steps,
			component.Step{Name: "set monitor database aside", Check: b.hasNoDatabase, Apply: b.supersedeDatabase},
			b.reportStep("report", false, func(context.Context, *api.RebuildStatus) error { return nil }))
	}
	steps = append(steps, component.Step{Name: "wait for the other hosts", Limit: 24 * time.Hour,
		Check: func(context.Context) error { return errors.New("the monitors are being rebuilt") }})
	for i := range steps {
		steps[i] = b.tracked(steps[i])
	}
	return steps
}

// tracked returns a step that appears in the host's operation.
func (b *reconciler) tracked(step component.Step) component.Step {
	check, apply := step.Check, step.Apply
	step.Check = func(ctx context.Context) error {
		err := check(ctx)
		b.progress(func(r *rebuildProgress) {
			if err != nil && r.step != step.Name {
				r.step, r.blocker = step.Name, ""
			}
		})
		return err
	}
	if apply != nil {
		step.Apply = func(ctx context.Context) error {
			err := apply(ctx)
			if err != nil && ctx.Err() == nil {
				b.progress(func(r *rebuildProgress) { r.blocker = err.Error() })
			}
			return err
		}
	}
	return step
}

// reportStep returns a step whose result the site waits for.
func (b *reconciler) reportStep(
	name string, restored bool, fill func(context.Context, *api.RebuildStatus) error,
) component.Step {
	return component.Step{
		Name: name,
		Check: func(context.Context) error {
			if status := b.progress(nil).status; status == nil || restored && !status.Restored {
				return errors.New("not done yet")
			}
			return nil
		},
		Apply: func(ctx context.Context) error {
			status := &api.RebuildStatus{
				ID: b.placement.Rebuild.ID, Address: b.monitorAddress().String(), Restored: restored,
			}
			if err := fill(ctx, status); err != nil {
				return err
			}
			b.progress(func(r *rebuildProgress) { r.status = status })
			return nil
		},
	}
}

// runningDaemons lists the units that must stop for the rebuild.
func (b *reconciler) runningDaemons(ctx context.Context) (list []string, err error) {
	for _, unit := range b.units() {
		state, err := b.Machine.UnitState(ctx, unit)
		if err != nil {
			return nil, err
		}
		if state != "inactive" && state != "failed" && (!b.rebuilds || unit != monitorUnitName(b.node)) {
			list = append(list, unit)
		}
	}
	return list, nil
}

func (b *reconciler) hasStoppedDaemons(ctx context.Context) error {
	list, err := b.runningDaemons(ctx)
	if len(list) > 0 {
		return fmt.Errorf("not stopped yet: %s", strings.Join(list, ", "))
	}
	return err
}

// stopDaemons stops the units in parallel, because each first waits for the monitors.
func (b *reconciler) stopDaemons(ctx context.Context) error {
	b.invalidate()
	list, err := b.runningDaemons(ctx)
	if err != nil {
		return err
	}
	failed := make([]error, len(list))
	var group sync.WaitGroup
	for i, unit := range list {
		group.Go(func() { failed[i] = b.Machine.StopUnit(ctx, unit) })
	}
	group.Wait()
	return oneLine(failed)
}

// readEpochs finds the newest OSD map on this host's disks, and in its monitor's database.
func (b *reconciler) readEpochs(ctx context.Context, status *api.RebuildStatus) (err error) {
	if _, status.OSDEpoch, err = b.newestOSD(ctx); err != nil || !b.hasDatabase() ||
		!slices.Contains(b.placement.Rebuild.Survivors, b.ID) {
		return err
	}
	status.MonitorEpoch, err = b.readEpoch(ctx, task("ceph-mon-read", "Read the maps of the Ceph monitor", nil,
		"ceph-monstore-tool "+monitorDir(b.node)+" show-versions -- --map-type osdmap"))
	return err
}

// newestOSD returns the OSD of this host with the newest map, and its epoch. Every disk must be readable, because it
// may have the newest map of all.
func (b *reconciler) newestOSD(ctx context.Context) (newest *osd, epoch int, err error) {
	list, err := b.disks()
	if err != nil {
		return nil, 0, err
	}
	for _, d := range list {
		o, found, err := b.readOSD(ctx, d)
		if err != nil {
			return nil, 0, fmt.Errorf("cannot read the maps on disk %s: %w; if the disk is lost, give its entry the "+
				"path of a new one, or else set gone: true, with 'roost site config --edit'", d.Path, err)
		}
		if found > epoch {
			newest, epoch = o, found
		}
	}
	return newest, epoch, nil
}

// readOSD returns the OSD of a disk and the epoch of its newest map, or nil if the disk has none.
func (b *reconciler) readOSD(ctx context.Context, d disk) (o *osd, epoch int, err error) {
	switch {
	case d.Gone:
		return nil, 0, nil
	case d.found == nil:
		return nil, 0, d.readErr
	case d.record != nil && d.record.Created && !d.found.is(d.record):
		return nil, 0, fmt.Errorf("it contains %s instead of OSD %d", d.found, d.record.ID)
	case d.found.osd == nil || !d.found.osd.finished() || d.found.osd.meta["ceph_fsid"] != b.fsid():
		return nil, 0, nil
	}
	o = &osd{Path: d.Path, UUID: d.found.osd.uuid, Encrypted: d.found.osd.encrypted}
	if o.ID, err = strconv.Atoi(d.found.osd.meta["whoami"]); err != nil {
		return nil, 0, errors.New("its label has no OSD number")
	}
	if err := b.writeCredentials(o); err != nil {
		return nil, 0, err
	}
	epoch, err = b.readEpoch(ctx, o.offline(fmt.Sprintf("ceph-osd-read@%d", o.ID),
		fmt.Sprintf("Read the maps of Ceph OSD %d", o.ID), o.objectstoreTool("--op dump-super")))
	return o, epoch, err
}

// lastEpoch matches the newest OSD map in the output of dump-super and of show-versions.
var lastEpoch = regexp.MustCompile(`(?:"newest_map":|last\s+committed:)\s*(\d+)`)

// readEpoch runs a task that prints an epoch. Only the output counts: dump-super exits with an arbitrary status.
func (b *reconciler) readEpoch(ctx context.Context, u component.Unit) (int, error) {
	for i, line := range u.Lines {
		u.Lines[i] = strings.Replace(line, "ExecStart=", "ExecStart=-", 1)
	}
	output := component.File{Path: runDir + "/" + strings.TrimSuffix(u.Name, ".service") + ".out", Mode: 0o600}
	u.Lines = append(u.Lines, "StandardOutput=append:/"+output.Path, "StandardError=journal")
	if err := b.Machine.StopUnit(ctx, u.Name); err != nil { // an interrupted run
		return 0, err
	}
	if err := output.Write(b.Root); err != nil {
		return 0, err
	}
	if err := b.runTask(ctx, u); err != nil {
		return 0, err
	}
	text, err := os.ReadFile(b.path(output.Path))
	if err != nil {
		return 0, err
	}
	found := lastEpoch.FindSubmatch(text)
	if found == nil {
		return 0, fmt.Errorf("%s printed no epoch ('roost host logs HOST --unit %[1]s')", u.Name)
	}
	return strconv.Atoi(string(found[1]))
}

func (b *reconciler) hasNoDatabase(ctx context.Context) error {
	if b.observeMonitor(ctx).exists {
		return errors.New("this host still has the database of a former monitor")
	}
	return nil
}

// supersedeDatabase sets the database aside under a name that no later one replaces.
func (b *reconciler) supersedeDatabase(ctx context.Context) error {
	return b.setAside(ctx, "before-"+b.rebuildMark())
}

func (p plan) rebuildMark() string {
	return rebuildMark + strconv.FormatInt(p.placement.Rebuild.ID, 10)
}

func (b *reconciler) hasRestoredDatabase(context.Context) error {
	if _, err := os.Stat(b.path(monitorDir(b.node) + "/" + b.rebuildMark())); err != nil {
		return errors.New("the monitor's database is not restored yet")
	}
	return nil
}

// restoreDatabase makes this host's monitor the only one.
func (b *reconciler) restoreDatabase(ctx context.Context) error {
	source := b.placement.Rebuild.Source
	if err := errors.Join(b.stopTasks(ctx), b.Machine.StopUnit(ctx, monitorUnitName(b.node))); err != nil {
		return err
	}
	switch {
	case b.hasRestoredDatabase(ctx) == nil:
		return nil
	case source == api.FromMonitor:
		return b.runTask(ctx, b.isolateUnit(b.fsid(), b.rebuildMark()))
	}
	o, _, err := b.newestOSD(ctx)
	if err != nil {
		return err
	}
	if (o == nil) != (source == api.FromNothing) {
		return errors.New("the disks of this host have changed since it read their maps; connect them as before")
	}
	if err := b.supersedeDatabase(ctx); err != nil {
		return err
	}
	if o == nil {
		return b.runTask(ctx, b.foundUnit(b.fsid(), "touch "+scratchDir+"/"+b.rebuildMark()))
	}
	return b.runTask(ctx, b.rebuildUnit(b.fsid(), b.rebuildMark(), o))
}

// completeDatabase adds what the maps of an OSD do not contain. Other daemons import their users when they start.
func (b *reconciler) completeDatabase(ctx context.Context, _ *api.RebuildStatus) error {
	if b.placement.Rebuild.Source != api.FromOSDs {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	keys, err := b.keys()
	if err != nil {
		return err
	}
	var dump struct {
		OSDs  []member `json:"osds"`
		Pools []pool   `json:"pools"`
	}
	if err := b.query(ctx, &dump, "osd", "dump"); err != nil {
		return err
	}
	users := b.clients(keys)
	for _, m := range dump.OSDs {
		user := fmt.Sprintf("osd.%d", m.ID)
		users += keyring(user, (&osd{UUID: m.UUID}).key(keys), capsOf(user, nil))
	}
	if _, err := b.ceph(ctx, []byte(users), "auth", "import", "--in-file", "-"); err != nil {
		return err
	}
	if !hadFileSystem(dump.Pools) {
		return nil
	}
	return b.beginRecovery(ctx)
}
