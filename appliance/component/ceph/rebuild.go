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

// rebuilder does this host's part in a rebuild of the monitors.
type rebuilder struct {
	plan
	runner
	client    *cephClient
	cache     *statusCache
	issued    *issuedKeys
	inventory *inventory
	osds      *osdDaemons
	watcher   *watcher
	daemon    *monitorDaemon
}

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
func (rb *rebuilder) progress(change func(*rebuildProgress)) rebuildProgress {
	rb.watcher.mu.Lock()
	defer rb.watcher.mu.Unlock()
	if id := rb.placement.Rebuild.ID; rb.watcher.rebuild.id != id {
		rb.watcher.rebuild = rebuildProgress{id: id}
	}
	if change != nil {
		change(&rb.watcher.rebuild)
	}
	return rb.watcher.rebuild
}

// rebuildSteps replace all others during a rebuild. The last one waits until the site advances it.
func (rb *rebuilder) rebuildSteps() []component.Step {
	steps := []component.Step{{Name: "stop daemons", Check: rb.hasStoppedDaemons, Apply: rb.stopDaemons}}
	switch {
	case rb.placement.Rebuild.State == api.Collecting:
		steps = append(steps, rb.reportStep("read maps", false, rb.readEpochs))
	case rb.rebuilds:
		steps = append(steps,
			component.Step{Name: "restore monitor database", Check: rb.hasRestoredDatabase, Apply: rb.restoreDatabase},
			rb.start(monitorUnit(rb.plan), "start monitor", 2*time.Minute),
			component.Step{Name: "quorum", Check: rb.daemon.isInQuorum, Limit: 5 * time.Minute},
			rb.reportStep("restore keys and file system", true, rb.completeDatabase))
	default:
		steps = append(steps,
			component.Step{Name: "set monitor database aside", Check: rb.hasNoDatabase, Apply: rb.supersedeDatabase},
			rb.reportStep("report", false, func(context.Context, *api.RebuildStatus) error { return nil }))
	}
	steps = append(steps, component.Step{Name: "wait for the other hosts", Limit: 24 * time.Hour,
		Check: func(context.Context) error { return errors.New("the monitors are being rebuilt") }})
	for i := range steps {
		steps[i] = rb.tracked(steps[i])
	}
	return steps
}

// tracked returns a step that appears in the host's operation.
func (rb *rebuilder) tracked(step component.Step) component.Step {
	check, apply := step.Check, step.Apply
	step.Check = func(ctx context.Context) error {
		err := check(ctx)
		rb.progress(func(r *rebuildProgress) {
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
				rb.progress(func(r *rebuildProgress) { r.blocker = err.Error() })
			}
			return err
		}
	}
	return step
}

// reportStep returns a step whose result the site waits for.
func (rb *rebuilder) reportStep(
	name string, restored bool, fill func(context.Context, *api.RebuildStatus) error,
) component.Step {
	return component.Step{
		Name: name,
		Check: func(context.Context) error {
			if status := rb.progress(nil).status; status == nil || restored && !status.Restored {
				return errors.New("not done yet")
			}
			return nil
		},
		Apply: func(ctx context.Context) error {
			status := &api.RebuildStatus{
				ID: rb.placement.Rebuild.ID, Address: rb.monitorAddress().String(), Restored: restored,
			}
			if err := fill(ctx, status); err != nil {
				return err
			}
			rb.progress(func(r *rebuildProgress) { r.status = status })
			return nil
		},
	}
}

// runningDaemons lists the units that must stop for the rebuild.
func (rb *rebuilder) runningDaemons(ctx context.Context) (list []string, err error) {
	for _, unit := range rb.units() {
		state, err := rb.Machine.UnitState(ctx, unit)
		if err != nil {
			return nil, err
		}
		if state != "inactive" && state != "failed" && (!rb.rebuilds || unit != monitorUnitName(rb.node)) {
			list = append(list, unit)
		}
	}
	return list, nil
}

func (rb *rebuilder) hasStoppedDaemons(ctx context.Context) error {
	list, err := rb.runningDaemons(ctx)
	if len(list) > 0 {
		return fmt.Errorf("not stopped yet: %s", strings.Join(list, ", "))
	}
	return err
}

// stopDaemons stops the units in parallel, because each first waits for the monitors.
func (rb *rebuilder) stopDaemons(ctx context.Context) error {
	rb.cache.invalidate()
	list, err := rb.runningDaemons(ctx)
	if err != nil {
		return err
	}
	failed := make([]error, len(list))
	var group sync.WaitGroup
	for i, unit := range list {
		group.Go(func() { failed[i] = rb.Machine.StopUnit(ctx, unit) })
	}
	group.Wait()
	return oneLine(failed)
}

// readEpochs finds the newest OSD map on this host's disks, and in its monitor's database.
func (rb *rebuilder) readEpochs(ctx context.Context, status *api.RebuildStatus) (err error) {
	if _, status.OSDEpoch, err = rb.newestOSD(ctx); err != nil || !rb.watcher.hasDatabase() ||
		!slices.Contains(rb.placement.Rebuild.Survivors, rb.hostID) {
		return err
	}
	status.MonitorEpoch, err = rb.readEpoch(ctx, task("ceph-mon-read", "Read the maps of the Ceph monitor", nil,
		"ceph-monstore-tool "+monitorDir(rb.node)+" show-versions -- --map-type osdmap"))
	return err
}

// newestOSD returns the OSD of this host with the newest map, and its epoch. Every disk must be readable, because it
// may have the newest map of all.
func (rb *rebuilder) newestOSD(ctx context.Context) (newest *osd, epoch int, err error) {
	list, err := rb.inventory.disks()
	if err != nil {
		return nil, 0, err
	}
	for _, d := range list {
		o, found, err := rb.readOSD(ctx, d)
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
func (rb *rebuilder) readOSD(ctx context.Context, d disk) (o *osd, epoch int, err error) {
	switch {
	case d.Gone:
		return nil, 0, nil
	case d.found == nil:
		return nil, 0, d.readErr
	case d.record != nil && d.record.Created && !d.record.isOn(d.found):
		return nil, 0, fmt.Errorf("it contains %s instead of OSD %d", d.found, d.record.ID)
	case d.found.osd == nil || !d.found.osd.finished() || d.found.osd.meta["ceph_fsid"] != rb.issued.fsid():
		return nil, 0, nil
	}
	o = &osd{Path: d.Path, UUID: d.found.osd.uuid, Encrypted: d.found.osd.encrypted}
	if o.ID, err = strconv.Atoi(d.found.osd.meta["whoami"]); err != nil {
		return nil, 0, errors.New("its label has no OSD number")
	}
	if err := rb.osds.writeCredentials(o); err != nil {
		return nil, 0, err
	}
	epoch, err = rb.readEpoch(ctx, o.offline(fmt.Sprintf("ceph-osd-read@%d", o.ID),
		fmt.Sprintf("Read the maps of Ceph OSD %d", o.ID), o.objectstoreTool("--op dump-super")))
	return o, epoch, err
}

// lastEpoch matches the newest OSD map in the output of dump-super and of show-versions.
var lastEpoch = regexp.MustCompile(`(?:"newest_map":|last\s+committed:)\s*(\d+)`)

// readEpoch runs a task that prints an epoch. Only the output counts: dump-super exits with an arbitrary status.
func (rb *rebuilder) readEpoch(ctx context.Context, u component.Unit) (int, error) {
	for i, line := range u.Lines {
		u.Lines[i] = strings.Replace(line, "ExecStart=", "ExecStart=-", 1)
	}
	output := component.File{Path: runDir + "/" + strings.TrimSuffix(u.Name, ".service") + ".out", Mode: 0o600}
	u.Lines = append(u.Lines, "StandardOutput=append:/"+output.Path, "StandardError=journal")
	if err := rb.Machine.StopUnit(ctx, u.Name); err != nil { // an interrupted run
		return 0, err
	}
	if err := output.Write(rb.Root); err != nil {
		return 0, err
	}
	if err := rb.daemon.runTask(ctx, u); err != nil {
		return 0, err
	}
	text, err := os.ReadFile(rb.path(output.Path))
	if err != nil {
		return 0, err
	}
	found := lastEpoch.FindSubmatch(text)
	if found == nil {
		return 0, fmt.Errorf("%s printed no epoch ('roost host logs HOST --unit %[1]s')", u.Name)
	}
	return strconv.Atoi(string(found[1]))
}

func (rb *rebuilder) hasNoDatabase(ctx context.Context) error {
	if rb.watcher.observeMonitor(ctx).exists {
		return errors.New("this host still has the database of a former monitor")
	}
	return nil
}

// supersedeDatabase sets the database aside under a name that no later one replaces.
func (rb *rebuilder) supersedeDatabase(ctx context.Context) error {
	return rb.daemon.setAside(ctx, "before-"+rebuildMarkOf(rb.plan))
}

func rebuildMarkOf(p plan) string {
	return rebuildMark + strconv.FormatInt(p.placement.Rebuild.ID, 10)
}

func (rb *rebuilder) hasRestoredDatabase(context.Context) error {
	if _, err := os.Stat(rb.path(monitorDir(rb.node) + "/" + rebuildMarkOf(rb.plan))); err != nil {
		return errors.New("the monitor's database is not restored yet")
	}
	return nil
}

// restoreDatabase makes this host's monitor the only one.
func (rb *rebuilder) restoreDatabase(ctx context.Context) error {
	source := rb.placement.Rebuild.Source
	if err := errors.Join(rb.daemon.stopTasks(ctx), rb.Machine.StopUnit(ctx, monitorUnitName(rb.node))); err != nil {
		return err
	}
	switch {
	case rb.hasRestoredDatabase(ctx) == nil:
		return nil
	case source == api.FromMonitor:
		return rb.daemon.runTask(ctx, isolateUnit(rb.plan, rb.issued.fsid(), rebuildMarkOf(rb.plan)))
	}
	o, _, err := rb.newestOSD(ctx)
	if err != nil {
		return err
	}
	if (o == nil) != (source == api.FromNothing) {
		return errors.New("the disks of this host have changed since it read their maps; connect them as before")
	}
	if err := rb.supersedeDatabase(ctx); err != nil {
		return err
	}
	if o == nil {
		return rb.daemon.runTask(ctx, foundUnit(rb.plan, rb.issued.fsid(),
			"touch "+scratchDir+"/"+rebuildMarkOf(rb.plan)))
	}
	return rb.daemon.runTask(ctx, rebuildUnit(rb.plan, rb.issued.fsid(), rebuildMarkOf(rb.plan), o))
}

// completeDatabase adds what the maps of an OSD do not contain. Other daemons import their users when they start.
func (rb *rebuilder) completeDatabase(ctx context.Context, _ *api.RebuildStatus) error {
	if rb.placement.Rebuild.Source != api.FromOSDs {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	keys, err := rb.issued.keys()
	if err != nil {
		return err
	}
	dump, err := rb.client.OSDMap(ctx)
	if err != nil {
		return err
	}
	users := rb.clients(keys)
	for _, m := range dump.OSDs {
		user := fmt.Sprintf("osd.%d", m.ID)
		users += keyring(user, (&osd{UUID: m.UUID}).key(keys), capsOf(user, nil))
	}
	if err := rb.client.ImportUsers(ctx, users); err != nil {
		return err
	}
	if !hadFileSystem(dump.Pools) {
		return nil
	}
	return rb.beginRecovery(ctx)
}
