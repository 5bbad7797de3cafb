package ceph

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/images"
)

// A daemon of a new major version converts its data when it starts, and the previous version cannot read it then. A
// host therefore holds its daemons until the placement has the series of its release, and while it could still fall
// back. It then starts them up to the placement's stage.

// holds reports whether this host must not start any daemon, or run any program on Ceph's data.
func (a *Agent) holds(p *api.Placement) bool {
	if a.Series == "" {
		return false
	}
	return a.Series.Compare(p.CephSeries()) > 0 && a.Series != a.inherited(p) ||
		a.upgrades(p) && a.OnTrial != nil && a.OnTrial() && a.opened() != a.Series
}

// seriesFile, among the keys, has the latest series that may have opened this host's data. It outlasts a restore of the
// site, whose backup may be older than the upgrade.
const seriesFile = "series"

// opened returns the series in [seriesFile], or [api.FirstCephSeries] if it cannot be read.
func (a *Agent) opened() images.Version {
	text, err := a.Keys.Read(seriesFile)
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
func (a *Agent) inherited(p *api.Placement) images.Version {
	if p.Ceph.Series != "" || a.Series.Compare(api.FirstCephSeries) <= 0 || a.opened() != api.FirstCephSeries {
		return ""
	}
	root, markers := filepath.Join("/", a.Root), map[string]bool{}
	paths, _ := filepath.Glob(filepath.Join(root, dataDir, "osd/ceph-*/require_osd_release")) // a valid pattern
	for _, path := range append(paths, filepath.Join(root, monitorDir(a.Node), "min_mon_release")) {
		text, _ := os.ReadFile(path) // without a marker, the host holds its daemons
		markers[strings.TrimSpace(string(text))] = true
	}
	delete(markers, "")
	for major, _ := strconv.Atoi(string(a.Series)); major > 0; major-- {
		series := images.Version(strconv.Itoa(major))
		if series.Compare(api.FirstCephSeries) > 0 && (markers[string(series)] || markers[images.CephName(series)]) {
			return series
		}
	}
	return ""
}

// recordSeries returns the step that precedes all programs that open the data.
func (a *Agent) recordSeries() component.Step {
	return component.Step{
		Name: "version",
		Check: func(context.Context) error {
			if a.Series.Compare(a.opened()) > 0 {
				return fmt.Errorf("version %s is not recorded yet", a.Series)
			}
			return nil
		},
		Apply: func(context.Context) error { return a.Keys.Write(seriesFile, []byte(a.Series)) },
	}
}

// CheckRelease returns why a release cannot open the data that this host has converted. It ignores the placement.
func (a *Agent) CheckRelease(d *images.Declaration) error {
	if series := a.opened(); series != api.FirstCephSeries {
		return d.CheckData(images.Ceph, series)
	}
	return nil
}

// upgrades reports whether an upgrade to this host's series is in progress. Other hosts run their daemons as usual.
func (a *Agent) upgrades(p *api.Placement) bool {
	return p.Ceph.Stage != "" && a.Series == p.Ceph.Series
}

// reached reports whether this host may run the daemons of a stage.
func (a *Agent) reached(stage api.State) bool {
	p := a.Placement()
	return !a.holds(p) && (!a.upgrades(p) || p.Ceph.Reached(stage))
}

// from returns a health check that finds nothing while the daemons of a stage must stay stopped.
func (a *Agent) from(stage api.State, check component.Check) component.Check {
	find := check.Find
	check.Find = func(ctx context.Context, c *spec.Config, f *component.Faults) error {
		if !a.reached(stage) {
			return nil
		}
		return find(ctx, c, f)
	}
	return check
}

// programsStart returns nil if the daemons of the release can be loaded. They exit before they open any data. A host
// that holds them is ready with that, so that it can commit.
func (b *reconciler) programsStart(ctx context.Context) error {
	for _, program := range []string{"ceph-mon", "ceph-mgr", "ceph-osd"} {
		if b.seen.remembers(program) {
			continue
		}
		if _, err := b.Machine.Run(ctx, nil, program, "--version"); err != nil {
			return fmt.Errorf("cannot run %s: %w", program, err)
		}
		b.seen.remember(program)
	}
	return nil
}

// upgradeSteps returns the steps that start this host's daemons up to the stage of the upgrade.
func (b *reconciler) upgradeSteps() []component.Step {
	version := b.plan.placement.Ceph
	stages := map[api.State][]component.Step{
		api.CephMonitors: slices.Concat(b.monitorSteps(), b.moveSteps()),
		api.CephOSDs:     b.osdSteps(func(s component.Step) component.Step { return s }), // none may be left out
	}
	if b.manages { // not only the coordinator, so that a failover cannot skip a change of the cluster
		stages[api.CephManagers] = append(b.aroundOSDs(nil), b.metricsStep())
		if version.Stage != api.CephCompleting {
			stages[api.CephMonitors] = append(stages[api.CephMonitors], b.changeMap("noout", b.noout))
		}
		if stages[api.CephMDS] = b.poolSteps(); b.spec.Files {
			stages[api.CephMDS] = append(stages[api.CephMDS], b.cephFSSteps()...)
		}
		if b.spec.Objects {
			stages[api.CephGateways] = b.gatewaySteps()
		}
		stages[api.CephCompleting] = []component.Step{
			b.changeMap("OSD release", b.requireRelease), b.changeMap("clear noout", clearNoout),
		}
	}
	var steps []component.Step
	for _, stage := range api.CephStages() {
		if version.Reached(stage) {
			steps = append(steps, stages[stage]...)
		}
	}
	return slices.Concat(steps, b.monitorGates(), []component.Step{b.completes(version.Stage)})
}

// completes returns the step that records a stage for the site.
func (b *reconciler) completes(stage api.State) component.Step {
	return component.Step{Name: "upgrade", Check: func(context.Context) error {
		b.update(func() { b.stage = stage })
		return nil
	}}
}

// reportUpgrade adds the last stage that this host has completed. A host with converted data also reports a stage if
// the placement has lost the upgrade, from which the site learns of it.
func (a *Agent) reportUpgrade(status *api.ServiceStatus) {
	p := a.Placement()
	if status.CephInherited = a.inherited(p); a.upgrades(p) {
		a.update(func() { status.CephStage = a.stage })
	} else if a.holds(p) && a.opened() == a.Series && a.Series != api.FirstCephSeries {
		status.CephStage = api.CephMonitors
	}
}

// changeMap returns a step that runs the command that the OSD map needs, if any.
func (b *reconciler) changeMap(name string, needs func(*osdMap) []string) component.Step {
	step := b.await(name, func(c *cluster) error {
		if args := needs(&c.osdMap); args != nil {
			return fmt.Errorf("'ceph %s' has not taken effect yet", strings.Join(args, " "))
		}
		return nil
	})
	step.Limit, step.Serves = time.Minute, b.available
	step.Apply = func(ctx context.Context) error {
		c, err := b.recentStatus(ctx, 0)
		if err != nil || needs(&c.osdMap) == nil {
			return err
		}
		return b.change(ctx, needs(&c.osdMap)...)
	}
	return step
}

func (m *osdMap) hasNoout() bool { return slices.Contains(strings.Split(m.Flags, ","), "noout") }

// noout keeps stopped OSDs in the cluster. A host that boots with an outdated placement must not set it again after
// the upgrade.
func (b *reconciler) noout(m *osdMap) []string {
	if m.hasNoout() || b.requireRelease(m) == nil {
		return nil
	}
	return []string{"osd", "set", "noout"}
}

// requireRelease excludes earlier OSDs. Ceph refuses that while one is up, or a monitor has not been upgraded.
func (b *reconciler) requireRelease(m *osdMap) []string {
	if name := images.CephName(b.Series); m.Release != name {
		return []string{"osd", "require-osd-release", name}
	}
	return nil
}

func clearNoout(m *osdMap) []string {
	if !m.hasNoout() {
		return nil
	}
	return []string{"osd", "unset", "noout"}
}

// withoutUpgradeWarnings returns the status without the health checks that follow from the steps of an upgrade.
func (c *cluster) withoutUpgradeWarnings() *cluster {
	out := *c
	out.Health.Checks = maps.Clone(c.Health.Checks)
	maps.DeleteFunc(out.Health.Checks, func(code string, check healthCheck) bool {
		return code == "OSD_UPGRADE_FINISHED" || code == "DAEMON_OLD_VERSION" ||
			code == "OSDMAP_FLAGS" && strings.HasPrefix(check.Summary.Message, "noout flag")
	})
	return &out
}
