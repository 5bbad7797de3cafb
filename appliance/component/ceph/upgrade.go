package ceph

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/units"
	"roost/appliance/spec"
	"roost/images"
)

// A daemon of a new major version converts its data when it starts, and the previous version cannot read it then. A
// host therefore holds its daemons until the placement has the series of its release, and while it could still fall
// back. It then starts them up to the placement's stage.

// seriesGuard decides whether the running release may open this host's data.
type seriesGuard struct {
	Root      string
	node      string
	Keys      component.Files
	Series    images.Version // major version of the release's Ceph; empty if it is unknown
	OnTrial   func() bool    // may be nil
	Placement func() *api.Placement
}

// holds reports whether this host must not start any daemon, or run any program on Ceph's data.
func (s seriesGuard) holds(p *api.Placement) bool {
	if s.Series == "" {
		return false
	}
	return s.Series.Compare(p.CephSeries()) > 0 && s.Series != s.inherited(p) ||
		s.upgrades(p) && s.OnTrial != nil && s.OnTrial() && s.opened() != s.Series
}

// seriesFile, among the keys, has the latest series that may have opened this host's data. It outlasts a restore of the
// site, whose backup may be older than the upgrade.
const seriesFile = "series"

// opened returns the series in [seriesFile], or [api.FirstCephSeries] if it cannot be read.
func (s seriesGuard) opened() images.Version {
	text, err := s.Keys.Read(seriesFile)
	if err != nil || len(text) == 0 {
		return api.FirstCephSeries
	}
	return images.Version(text)
}

// inherited returns the series after [api.FirstCephSeries] that the data has although none is recorded, or "". That is
// the case for disks and backups of releases 0.1 and 0.2, which a restored site may have.
//
// It reads Ceph's own markers: the name of the monitor's last version (src/mon/MonmapMonitor.cc), and the number of the
// oldest that may open an OSD (src/osd/OSD.cc). Either proves that an earlier version cannot return.
func (s seriesGuard) inherited(p *api.Placement) images.Version {
	if p.Ceph.Series != "" || s.Series.Compare(api.FirstCephSeries) <= 0 || s.opened() != api.FirstCephSeries {
		return ""
	}
	root := filepath.Join("/", s.Root)
	markers := map[string]bool{}
	paths, _ := filepath.Glob(filepath.Join(root, units.DataDir, "osd/ceph-*/require_osd_release")) // a valid pattern
	for _, path := range append(paths, filepath.Join(root, units.MonitorDir(s.node), "min_mon_release")) {
		text, _ := os.ReadFile(path) // without a marker, the host holds its daemons
		markers[strings.TrimSpace(string(text))] = true
	}
	delete(markers, "")
	for major, _ := strconv.Atoi(string(s.Series)); major > 0; major-- {
		series := images.Version(strconv.Itoa(major))
		if series.Compare(api.FirstCephSeries) > 0 && (markers[string(series)] || markers[images.CephName(series)]) {
			return series
		}
	}
	return ""
}

// recordSeries returns the step that precedes all programs that open the data.
func (s seriesGuard) recordSeries() component.Step {
	return component.Step{
		Name: "version",
		Check: func(context.Context) error {
			if s.Series.Compare(s.opened()) > 0 {
				return fmt.Errorf("version %s is not recorded yet", s.Series)
			}
			return nil
		},
		Apply: func(context.Context) error { return s.Keys.Write(seriesFile, []byte(s.Series)) },
	}
}

// CheckRelease returns why a release cannot open the data that this host has converted. It ignores the placement.
func (a *Agent) CheckRelease(d *images.Declaration) error {
	if series := a.version().opened(); series != api.FirstCephSeries {
		return d.CheckData(images.Ceph, series)
	}
	return nil
}

// upgrades reports whether an upgrade to this host's series is in progress. Other hosts run their daemons as usual.
func (s seriesGuard) upgrades(p *api.Placement) bool {
	return p.Ceph.Stage != "" && s.Series == p.Ceph.Series
}

// reached reports whether this host may run the daemons of a stage.
func (s seriesGuard) reached(stage api.State) bool {
	p := s.Placement()
	return !s.holds(p) && (!s.upgrades(p) || p.Ceph.Reached(stage))
}

// from returns a health check that finds nothing while the daemons of a stage must stay stopped.
func (a *Agent) from(stage api.State, check component.Check) component.Check {
	find := check.Find
	check.Find = func(ctx context.Context, c *spec.Config, f *component.Faults) error {
		if !a.version().reached(stage) {
			return nil
		}
		return find(ctx, c, f)
	}
	return check
}

// programsStart returns nil if the daemons of the release can be loaded. They exit before they open any data. A host
// that holds them is ready with that, so that it can commit.
func (r *reconciler) programsStart(ctx context.Context) error {
	for _, program := range []string{"ceph-mon", "ceph-mgr", "ceph-osd"} {
		if r.history.remembers(program) {
			continue
		}
		if _, err := r.Machine.Run(ctx, nil, program, "--version"); err != nil {
			return fmt.Errorf("cannot run %s: %w", program, err)
		}
		r.history.remember(program)
	}
	return nil
}

// upgradeSteps returns the steps that start this host's daemons up to the stage of the upgrade.
func (r *reconciler) upgradeSteps() []component.Step {
	version := r.Placement.Ceph
	stages := map[api.State][]component.Step{
		api.CephMonitors: slices.Concat(r.monitor.Steps(), r.monitor.MoveSteps()),
		api.CephOSDs:     r.osdSteps(func(s component.Step) component.Step { return s }), // none may be left out
	}
	if r.Manages { // not only the coordinator, so that a failover cannot skip a change of the cluster
		stages[api.CephManagers] = append(r.services.aroundOSDs(nil), r.services.metricsStep())
		if version.Stage != api.CephCompleting {
			stages[api.CephMonitors] = append(stages[api.CephMonitors], r.changeMap("noout", r.noout))
		}
		stages[api.CephMDS] = r.poolSteps()
		if r.Spec.Files {
			stages[api.CephMDS] = append(stages[api.CephMDS], r.fileSystem.cephFSSteps()...)
		}
		if r.Spec.Objects {
			stages[api.CephGateways] = r.gateway.gatewaySteps()
		}
		stages[api.CephCompleting] = []component.Step{
			r.changeMap("OSD release", r.requireRelease), r.changeMap("clear noout", clearNoout),
		}
	}
	var steps []component.Step
	for _, stage := range api.CephStages() {
		if version.Reached(stage) {
			steps = append(steps, stages[stage]...)
		}
	}
	return slices.Concat(steps, r.monitor.Gates(), []component.Step{r.completes(version.Stage)})
}

// completes returns the step that records a stage for the site.
func (r *reconciler) completes(stage api.State) component.Step {
	return component.Step{Name: "upgrade", Check: func(context.Context) error {
		r.history.complete(stage)
		return nil
	}}
}

// reportUpgrade adds the last stage that this host has completed. A host with converted data also reports a stage if
// the placement has lost the upgrade, from which the site learns of it.
func (a *Agent) reportUpgrade(status *api.ServiceStatus) {
	p := a.Placement()
	status.CephInherited = a.version().inherited(p)
	if a.version().upgrades(p) {
		status.CephStage = a.history.completedStage()
	} else if a.version().holds(p) && a.version().opened() == a.Series && a.Series != api.FirstCephSeries {
		status.CephStage = api.CephMonitors
	}
}

// changeMap returns a step that runs the command that the OSD map needs, if any.
func (r *reconciler) changeMap(name string, needs func(*client.OSDMap) client.Command) component.Step {
	step := r.await(name, func(c *client.Status) error {
		if command := needs(&c.OSDMap); command != nil {
			return fmt.Errorf("'ceph %s' has not taken effect yet", command)
		}
		return nil
	})
	step.Limit = time.Minute
	step.Serves = r.cache.Available
	step.Apply = func(ctx context.Context) error {
		c, err := r.cache.Recent(ctx, 0)
		if err != nil || needs(&c.OSDMap) == nil {
			return err
		}
		return r.cache.Change(ctx, needs(&c.OSDMap))
	}
	return step
}

// noout keeps stopped OSDs in the cluster. A host that boots with an outdated placement must not set it again after
// the upgrade.
func (r *reconciler) noout(m *client.OSDMap) client.Command {
	if m.HasNoout() || r.requireRelease(m) == nil {
		return nil
	}
	return client.SetClusterFlag("noout")
}

// requireRelease excludes earlier OSDs. Ceph refuses that while one is up, or a monitor has not been upgraded.
func (r *reconciler) requireRelease(m *client.OSDMap) client.Command {
	if name := images.CephName(r.Series); m.Release != name {
		return client.RequireOSDRelease(name)
	}
	return nil
}

func clearNoout(m *client.OSDMap) client.Command {
	if !m.HasNoout() {
		return nil
	}
	return client.UnsetClusterFlag("noout")
}
