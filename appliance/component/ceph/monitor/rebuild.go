package monitor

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
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/component/ceph/units"
)

// Rebuilder does this host's part in a rebuild of the monitors.
type Rebuilder struct {
	plan.Plan
	units.Runner
	Client    *client.Client
	Cache     *client.Cache
	Issued    *keystore.Keys
	Inventory *osd.Inventory
	OSDs      *osd.Daemons
	Watcher   *Watcher
	Daemon    *Daemon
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
		api.Operation{Kind: "rebuild", Subject: api.Ceph, Step: r.step, Blocker: r.blocker})
}

// progress changes and returns this host's part in the current rebuild.
func (rb *Rebuilder) progress(change func(*rebuildProgress)) rebuildProgress {
	rb.Watcher.mu.Lock()
	defer rb.Watcher.mu.Unlock()
	if id := rb.Placement.Rebuild.ID; rb.Watcher.rebuild.id != id {
		rb.Watcher.rebuild = rebuildProgress{id: id}
	}
	if change != nil {
		change(&rb.Watcher.rebuild)
	}
	return rb.Watcher.rebuild
}

// Steps replace all others during a rebuild. The last one waits until the site advances it.
func (rb *Rebuilder) Steps() []component.Step {
	steps := []component.Step{{Name: "stop daemons", Check: rb.hasStoppedDaemons, Apply: rb.stopDaemons}}
	switch {
	case rb.Placement.Rebuild.State == api.Collecting:
		steps = append(steps, rb.reportStep("read maps", false, rb.readEpochs))
	case rb.Rebuilds:
		steps = append(steps,
			component.Step{Name: "restore monitor database", Check: rb.hasRestoredDatabase, Apply: rb.restoreDatabase},
			rb.Start(Unit(rb.Plan), "start monitor", 2*time.Minute),
			component.Step{Name: "quorum", Check: rb.Daemon.isInQuorum, Limit: 5 * time.Minute},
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
func (rb *Rebuilder) tracked(step component.Step) component.Step {
	check := step.Check
	apply := step.Apply
	step.Check = func(ctx context.Context) error {
		err := check(ctx)
		rb.progress(func(r *rebuildProgress) {
			if err != nil && r.step != step.Name {
				r.step = step.Name
				r.blocker = ""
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
func (rb *Rebuilder) reportStep(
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
				ID: rb.Placement.Rebuild.ID, Address: rb.MonitorAddress().String(), Restored: restored,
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
func (rb *Rebuilder) runningDaemons(ctx context.Context) (list []string, err error) {
	for _, unit := range rb.Installed() {
		state, err := rb.Machine.UnitState(ctx, unit)
		if err != nil {
			return nil, err
		}
		if state != "inactive" && state != "failed" && (!rb.Rebuilds || unit != units.MonitorName(rb.Node)) {
			list = append(list, unit)
		}
	}
	return list, nil
}

func (rb *Rebuilder) hasStoppedDaemons(ctx context.Context) error {
	list, err := rb.runningDaemons(ctx)
	if len(list) > 0 {
		return fmt.Errorf("not stopped yet: %s", strings.Join(list, ", "))
	}
	return err
}

// stopDaemons stops the units in parallel, because each first waits for the monitors.
func (rb *Rebuilder) stopDaemons(ctx context.Context) error {
	rb.Cache.Invalidate()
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
	return units.OneLine(failed)
}

// readEpochs finds the newest OSD map on this host's disks, and in its monitor's database.
func (rb *Rebuilder) readEpochs(ctx context.Context, status *api.RebuildStatus) (err error) {
	_, status.OSDEpoch, err = rb.newestOSD(ctx)
	if err != nil || !rb.Watcher.HasDatabase() ||
		!slices.Contains(rb.Placement.Rebuild.Survivors, rb.HostID) {
		return err
	}
	status.MonitorEpoch, err = rb.readEpoch(ctx, units.Task("ceph-mon-read", "Read the maps of the Ceph monitor", nil,
		"ceph-monstore-tool "+units.MonitorDir(rb.Node)+" show-versions -- --map-type osdmap"))
	return err
}

// newestOSD returns the OSD of this host with the newest map, and its epoch. Every disk must be readable, because it
// may have the newest map of all.
func (rb *Rebuilder) newestOSD(ctx context.Context) (newest *osd.Record, epoch int, err error) {
	list, err := rb.Inventory.Disks()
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
			newest = o
			epoch = found
		}
	}
	return newest, epoch, nil
}

// readOSD returns the OSD of a disk and the epoch of its newest map, or nil if the disk has none.
func (rb *Rebuilder) readOSD(ctx context.Context, d osd.Disk) (o *osd.Record, epoch int, err error) {
	switch {
	case d.Gone:
		return nil, 0, nil
	case d.Found == nil:
		return nil, 0, d.ReadErr
	case d.Record != nil && d.Record.Created && !d.Record.IsOn(d.Found):
		return nil, 0, fmt.Errorf("it contains %s instead of OSD %d", d.Found, d.Record.ID)
	case d.Found.OSD == nil || !d.Found.OSD.Finished() || d.Found.OSD.Meta["ceph_fsid"] != rb.Issued.FSID():
		return nil, 0, nil
	}
	o = &osd.Record{Path: d.Path, UUID: d.Found.OSD.UUID, Encrypted: d.Found.OSD.Encrypted}
	o.ID, err = strconv.Atoi(d.Found.OSD.Meta["whoami"])
	if err != nil {
		return nil, 0, errors.New("its label has no OSD number")
	}
	if err := rb.OSDs.WriteCredentials(o); err != nil {
		return nil, 0, err
	}
	epoch, err = rb.readEpoch(ctx, o.Offline(fmt.Sprintf("ceph-osd-read@%d", o.ID),
		fmt.Sprintf("Read the maps of Ceph OSD %d", o.ID), o.ObjectstoreTool("--op dump-super")))
	return o, epoch, err
}

// lastEpoch matches the newest OSD map in the output of dump-super and of show-versions.
var lastEpoch = regexp.MustCompile(`(?:"newest_map":|last\s+committed:)\s*(\d+)`)

// readEpoch runs a task that prints an epoch. Only the output counts: dump-super exits with an arbitrary status.
func (rb *Rebuilder) readEpoch(ctx context.Context, u component.Unit) (int, error) {
	for i, line := range u.Lines {
		u.Lines[i] = strings.Replace(line, "ExecStart=", "ExecStart=-", 1)
	}
	output := component.File{Path: units.RunDir + "/" + strings.TrimSuffix(u.Name, ".service") + ".out", Mode: 0o600}
	u.Lines = append(u.Lines, "StandardOutput=append:/"+output.Path, "StandardError=journal")
	if err := rb.Machine.StopUnit(ctx, u.Name); err != nil { // an interrupted run
		return 0, err
	}
	if err := output.Write(rb.Root); err != nil {
		return 0, err
	}
	if err := rb.Daemon.RunTask(ctx, u); err != nil {
		return 0, err
	}
	text, err := os.ReadFile(rb.Path(output.Path))
	if err != nil {
		return 0, err
	}
	found := lastEpoch.FindSubmatch(text)
	if found == nil {
		return 0, fmt.Errorf("%s printed no epoch ('roost host logs HOST --unit %[1]s')", u.Name)
	}
	return strconv.Atoi(string(found[1]))
}

func (rb *Rebuilder) hasNoDatabase(ctx context.Context) error {
	if rb.Watcher.observeMonitor(ctx).Exists {
		return errors.New("this host still has the database of a former monitor")
	}
	return nil
}

// supersedeDatabase sets the database aside under a name that no later one replaces.
func (rb *Rebuilder) supersedeDatabase(ctx context.Context) error {
	return rb.Daemon.setAside(ctx, "before-"+rebuildMarkOf(rb.Plan))
}

func rebuildMarkOf(p plan.Plan) string {
	return rebuildMark + strconv.FormatInt(p.Placement.Rebuild.ID, 10)
}

func (rb *Rebuilder) hasRestoredDatabase(context.Context) error {
	if _, err := os.Stat(rb.Path(units.MonitorDir(rb.Node) + "/" + rebuildMarkOf(rb.Plan))); err != nil {
		return errors.New("the monitor's database is not restored yet")
	}
	return nil
}

// restoreDatabase makes this host's monitor the only one.
func (rb *Rebuilder) restoreDatabase(ctx context.Context) error {
	source := rb.Placement.Rebuild.Source
	if err := errors.Join(rb.Daemon.stopTasks(ctx), rb.Machine.StopUnit(ctx, units.MonitorName(rb.Node))); err != nil {
		return err
	}
	switch {
	case rb.hasRestoredDatabase(ctx) == nil:
		return nil
	case source == api.FromMonitor:
		return rb.Daemon.RunTask(ctx, isolateUnit(rb.Plan, rb.Issued.FSID(), rebuildMarkOf(rb.Plan)))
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
		return rb.Daemon.RunTask(ctx, foundUnit(rb.Plan, rb.Issued.FSID(),
			"touch "+scratchDir+"/"+rebuildMarkOf(rb.Plan)))
	}
	return rb.Daemon.RunTask(ctx, rebuildUnit(rb.Plan, rb.Issued.FSID(), rebuildMarkOf(rb.Plan), o))
}

// completeDatabase adds what the maps of an OSD do not contain. Other daemons import their users when they start.
func (rb *Rebuilder) completeDatabase(ctx context.Context, _ *api.RebuildStatus) error {
	if rb.Placement.Rebuild.Source != api.FromOSDs {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	keys, err := rb.Issued.All()
	if err != nil {
		return err
	}
	dump, err := rb.Client.OSDMap(ctx)
	if err != nil {
		return err
	}
	users := rb.ClientsKeyring(keys)
	for _, m := range dump.OSDs {
		user := fmt.Sprintf("osd.%d", m.ID)
		users += cephx.Keyring(user, (&osd.Record{UUID: m.UUID}).Key(keys), cephx.CapsOf(user, nil))
	}
	if err := rb.Client.ImportUsers(ctx, users); err != nil {
		return err
	}
	if !pool.HadFileSystem(dump.Pools) {
		return nil
	}
	return rb.beginRecovery(ctx)
}

// beginRecovery adds the existing file system to a rebuilt monitor, closed to metadata servers. Without --recover they
// would initialize it again (Ceph's documentation, "Recovering the file system after catastrophic Monitor store loss").
func (rb *Rebuilder) beginRecovery(ctx context.Context) error {
	err := rb.Client.Do(ctx, client.SetApplicationKey(pool.Metadata, pool.FileSystem, pool.RecoveryKey, "yes"))
	if err == nil {
		err = rb.Client.Do(ctx, client.RecoverFileSystem(pool.FileSystem, pool.Metadata, pool.Files))
	}
	return err
}
