package controlplane

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/images"
)

// A newer series of OpenStack migrates the databases, and no older one can open them afterwards. The migration stays
// uncommitted until the release is: the APIs are read-only meanwhile, and any other boot that finds it returns to the
// snapshot. Local databases have no snapshot here, because the rollback of the host restores them.

// marks describe the databases; see databases.sh.
type marks struct {
	exists   bool
	series   images.Version // empty if no release has recorded it
	boot     string         // ID of the boot that started their migration; empty once that is committed
	restored string         // ID of the last restore
	swapped  bool           // OVN's databases are not in place yet
	listed   bool           // their contents before the migration are recorded
	snapshot images.Version // series of the snapshot; empty if there is none
}

// stateDir returns the place of a directory in [volumeDirs].
func stateDir(dir string, volume bool) string {
	if volume {
		return deployment.OnVolume(dir)
	}
	return dir
}

func (a *Agent) readMarks(volume bool) (m marks, err error) {
	read := func(name string) (string, bool) {
		text, cause := os.ReadFile(a.Root + "/" + stateDir(mysqlDir, volume) + "/" + name)
		if !errors.Is(cause, fs.ErrNotExist) {
			err = errors.Join(err, cause)
		}
		return strings.TrimSpace(string(text)), cause == nil
	}
	has := func(name string) bool {
		_, cause := os.Stat(a.Root + "/" + stateDir(mysqlDir, volume) + "/data/" + name)
		return !errors.Is(cause, fs.ErrNotExist)
	}
	text, _ := read("data/roost-series")
	series, boot, _ := strings.Cut(text, " ")
	snapshot, _ := read("before/roost-series")
	m = marks{series: images.Version(series), boot: boot, snapshot: images.Version(snapshot), exists: has("mysql"),
		swapped: has("roost-nb.db"), listed: has("roost-before.json")}
	m.restored, _ = read("data/roost-restored")
	return m, err
}

// marks reads the marks, and keeps them for the host's report, which must not wait for a volume.
func (r *reconciler) marks() (marks, error) {
	m, err := r.controller.readMarks(r.Volume)
	if err == nil {
		r.controller.setMarks(m)
	}
	return m, err
}

func (a *Agent) setMarks(m marks) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.marks = m
}

// series returns the series of OpenStack in the running release.
func (a *Agent) series() images.Version {
	if s := images.Declare(a.Image).Of(images.OpenStack); s != nil {
		return s.Name
	}
	return ""
}

// preparation is what the databases need before the services start.
type preparation string

const (
	prepared      preparation = ""
	needsFinish   preparation = "a restore of the databases is being completed"
	needsRevert   preparation = "the databases return to their snapshot, because their migration was not committed"
	needsSnapshot preparation = "the databases are being prepared for a newer series"
	needsUndo     preparation = "the databases have a newer series"
)

// needs returns the next preparation for a release with the series own, in the boot with an ID.
func (m marks) needs(own images.Version, boot string) preparation {
	switch {
	case m.swapped:
		return needsFinish
	case m.series == "":
		return prepared
	case m.boot != "" && m.snapshot != "" && (m.series != own || m.boot != boot):
		return needsRevert
	case m.series.Compare(own) < 0:
		return needsSnapshot
	case m.series != own:
		return needsUndo
	}
	return prepared
}

// seriesStep returns the step that prepares the databases for the running release.
func (r *reconciler) seriesStep() component.Step {
	h := r.controller
	own := r.controller.series()
	check := func(context.Context) error {
		m, err := r.marks()
		if err != nil {
			return err
		}
		if need := m.needs(own, h.BootID); need != prepared {
			return errors.New(string(need))
		}
		return r.setReadOnly(m.boot != "")
	}
	return component.Step{Name: "series", Check: check, Apply: func(ctx context.Context) error {
		for {
			m, err := r.marks()
			need := m.needs(own, h.BootID)
			if err != nil || need == prepared {
				return err
			}
			if err := r.prepare(ctx, need, m); err != nil {
				return err
			}
		}
	}}
}

func (r *reconciler) prepare(ctx context.Context, need preparation, m marks) error {
	if need == needsUndo {
		return fmt.Errorf("the databases are of OpenStack %s, and this release has %s; update this host, or run "+
			"roost update undo", m.series, r.controller.series())
	}
	if err := r.stopServices(ctx); err != nil {
		return err
	}
	switch {
	case need == needsFinish:
		return r.script(ctx, unitDatabases, "finish")
	case need == needsRevert:
		return r.script(ctx, unitDatabases, "swap", "before")
	case r.Volume:
		if err := r.script(ctx, unitDatabases, "snapshot"); err != nil {
			return err
		}
	}
	return r.script(ctx, unitDatabases, "begin", string(r.controller.series()), r.controller.BootID)
}

// listStep returns the step that records the contents before a migration, so that an undo can list what it loses.
func (r *reconciler) listStep() component.Step {
	return r.markStep("contents", func(m marks) bool { return m.boot != "" && !m.listed }, "list")
}

// commitStep returns the step that ends a migration, or records the series for the first time.
func (r *reconciler) commitStep() component.Step {
	step := r.markStep("commit", func(m marks) bool {
		return m.exists && r.controller.series() != "" && (m.series == "" || m.boot != "" && !r.controller.onTrial())
	}, "commit", string(r.controller.series()))
	step.Serves = component.Always
	return step
}

// markStep returns a step that runs a verb of the script when it is due. The services keep running.
func (r *reconciler) markStep(name string, due func(marks) bool, args ...string) component.Step {
	return component.Step{Name: name, Check: func(context.Context) error {
		m, err := r.marks()
		switch {
		case err != nil:
			return err
		case due(m):
			return errors.New("the state of the databases is being recorded")
		}
		return r.setReadOnly(m.boot != "")
	}, Apply: func(ctx context.Context) error { return r.script(ctx, unitDatabases, args...) }}
}

func (r *reconciler) setReadOnly(on bool) error {
	if on {
		return component.File{Path: deployment.ReadOnlyFlag, Mode: 0o644}.Write(r.Root)
	}
	return os.RemoveAll(r.Path(deployment.ReadOnlyFlag))
}

func (a *Agent) onTrial() bool { return a.OnTrial != nil && a.OnTrial() }

// Trial returns an error while this host's trial waits for the control plane: a standby proves nothing about OpenStack.
func (a *Agent) Trial(host string) error {
	switch trial := a.CurrentPlacement().Databases.Trial; {
	case trial.Host != host || !a.onTrial() || !a.HasPart(a.Name()) || !a.HasPart(deployment.CephPart):
		return nil
	case trial.Failed:
		return errors.New("OpenStack's control plane did not start with this release")
	case !a.HasGroup() || !a.Placed():
		return errors.New("OpenStack's control plane is moving to this host")
	}
	return nil
}
