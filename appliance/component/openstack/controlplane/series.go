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

func (h *Agent) readMarks(volume bool) (m marks, err error) {
	read := func(name string) (string, bool) {
		text, cause := os.ReadFile(h.Root + "/" + stateDir(mysqlDir, volume) + "/" + name)
		if !errors.Is(cause, fs.ErrNotExist) {
			err = errors.Join(err, cause)
		}
		return strings.TrimSpace(string(text)), cause == nil
	}
	has := func(name string) bool {
		_, cause := os.Stat(h.Root + "/" + stateDir(mysqlDir, volume) + "/data/" + name)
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
func (b *reconciler) marks() (marks, error) {
	m, err := b.controller.readMarks(b.Volume)
	if err == nil {
		b.controller.setMarks(m)
	}
	return m, err
}

func (h *Agent) setMarks(m marks) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.marks = m
}

// series returns the series of OpenStack in the running release.
func (h *Agent) series() images.Version {
	if s := images.Declare(h.Image).Of(images.OpenStack); s != nil {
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
func (b *reconciler) seriesStep() component.Step {
	h, own := b.controller, b.controller.series()
	check := func(context.Context) error {
		m, err := b.marks()
		if err != nil {
			return err
		}
		if need := m.needs(own, h.BootID); need != prepared {
			return errors.New(string(need))
		}
		return b.setReadOnly(m.boot != "")
	}
	return component.Step{Name: "series", Check: check, Apply: func(ctx context.Context) error {
		for {
			m, err := b.marks()
			need := m.needs(own, h.BootID)
			if err != nil || need == prepared {
				return err
			}
			if err := b.prepare(ctx, need, m); err != nil {
				return err
			}
		}
	}}
}

func (b *reconciler) prepare(ctx context.Context, need preparation, m marks) error {
	if need == needsUndo {
		return fmt.Errorf("the databases are of OpenStack %s, and this release has %s; update this host, or run "+
			"roost update undo", m.series, b.controller.series())
	}
	if err := b.stopServices(ctx); err != nil {
		return err
	}
	switch {
	case need == needsFinish:
		return b.script(ctx, unitDatabases, "finish")
	case need == needsRevert:
		return b.script(ctx, unitDatabases, "swap", "before")
	case b.Volume:
		if err := b.script(ctx, unitDatabases, "snapshot"); err != nil {
			return err
		}
	}
	return b.script(ctx, unitDatabases, "begin", string(b.controller.series()), b.controller.BootID)
}

// listStep returns the step that records the contents before a migration, so that an undo can list what it loses.
func (b *reconciler) listStep() component.Step {
	return b.markStep("contents", func(m marks) bool { return m.boot != "" && !m.listed }, "list")
}

// commitStep returns the step that ends a migration, or records the series for the first time.
func (b *reconciler) commitStep() component.Step {
	step := b.markStep("commit", func(m marks) bool {
		return m.exists && b.controller.series() != "" && (m.series == "" || m.boot != "" && !b.controller.onTrial())
	}, "commit", string(b.controller.series()))
	step.Serves = component.Always
	return step
}

// markStep returns a step that runs a verb of the script when it is due. The services keep running.
func (b *reconciler) markStep(name string, due func(marks) bool, args ...string) component.Step {
	return component.Step{Name: name, Check: func(context.Context) error {
		m, err := b.marks()
		switch {
		case err != nil:
			return err
		case due(m):
			return errors.New("the state of the databases is being recorded")
		}
		return b.setReadOnly(m.boot != "")
	}, Apply: func(ctx context.Context) error { return b.script(ctx, unitDatabases, args...) }}
}

func (b *reconciler) setReadOnly(on bool) error {
	if on {
		return component.File{Path: deployment.ReadOnlyFlag, Mode: 0o644}.Write(b.Root)
	}
	return os.RemoveAll(b.Path(deployment.ReadOnlyFlag))
}

func (h *Agent) onTrial() bool { return h.OnTrial != nil && h.OnTrial() }

// Trial returns an error while this host's trial waits for the control plane: a standby proves nothing about OpenStack.
func (h *Agent) Trial(host string) error {
	switch trial := h.CurrentPlacement().Databases.Trial; {
	case trial.Host != host || !h.onTrial() || !h.HasPart(h.Name()) || !h.HasPart(deployment.CephPart):
		return nil
	case trial.Failed:
		return errors.New("OpenStack's control plane did not start with this release")
	case !h.HasGroup() || !h.Placed():
		return errors.New("OpenStack's control plane is moving to this host")
	}
	return nil
}
