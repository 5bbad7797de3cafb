package controlplane

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/spec"
)

//go:embed databases.sh
var databasesScript string

const (
	unitDatabases       = "openstack-change-databases.service"
	unitDump            = "openstack-dump-databases.service"
	databasesScriptPath = deployment.RunDir + "/databases.sh"
	fetchedDump         = deployment.KeyDir + "/restore.tar.gz"
)

// script runs a verb of databases.sh as a unit.
func (r *reconciler) script(ctx context.Context, unit string, args ...string) error {
	u := deployment.Service{
		Name: unit, Description: "OpenStack, once: " + args[0] + " (databases)", User: "root", Oneshot: true,
		Exec: append([]string{"/bin/sh", "/" + databasesScriptPath}, args...), Writes: volumeDirs(),
		Lines: append(deployment.Capabilities(false, "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER"),
			"TimeoutStartSec=1h",
			fmt.Sprintf("Environment=MYSQL=%s OVN=%s IMAGES=%s", stateDir(mysqlDir, r.Volume),
				stateDir(ovnDir, r.Volume), stateDir(deployment.ImagesDir, r.Volume)),
			fmt.Sprintf("Environment=SOCKET=/%s NORTH=/%s CONF=/%s", databaseSocket, deployment.OVNSocket("nb"),
				databaseConf)),
	}
	if r.Volume {
		u.Conditions = moveUnit().Conditions
		u.Writes = []string{deployment.VolumeDir}
		u.Lines = append(u.Lines, "Slice="+groupSlice)
	}
	// A previous daemon may have left another verb running.
	if err := errors.Join(r.Machine.StopUnit(ctx, unit), u.Unit().File().Write(r.Root),
		component.File{Path: databasesScriptPath, Mode: 0o644, Text: databasesScript}.Write(r.Root)); err != nil {
		return err
	}
	if err := r.Machine.RunUnit(ctx, unit); err != nil { // a failed unit would fail the host's health gate
		return errors.Join(err, r.Machine.StopUnit(context.WithoutCancel(ctx), unit))
	}
	return nil
}

// stopServices stops the control plane, and forgets what it has responded.
func (r *reconciler) stopServices(ctx context.Context) error {
	var workers errgroup.Group // each takes seconds to stop
	for _, u := range fullLayout().Units() {
		if !slices.Contains(deployment.VMDependencies(), u.Name) {
			workers.Go(func() error { return r.Machine.StopUnit(ctx, u.Name) })
		}
	}
	err := errors.Join(workers.Wait(), r.StopAll(ctx, fullLayout()))
	r.ForgetResponses()
	return err
}

// Dump returns a consistent copy of the databases, as a tar file with gzip. It must not be called concurrently.
func (a *Agent) Dump(ctx context.Context, c *spec.Config) (io.ReadCloser, error) {
	if !a.Wanted(c) {
		return nil, errors.New("this host does not have OpenStack's control plane")
	}
	r, err := a.newReconciler(c)
	if err != nil {
		return nil, err
	}
	if m, err := a.readMarks(r.Volume); err != nil || m.series != a.series() || m.boot != "" {
		return nil, errors.Join(err, errors.New("OpenStack's databases are missing or being migrated"))
	}
	args := []string{"dump", string(a.series()), "roost"}
	for _, x := range deployment.AllProjects() {
		for _, s := range x.Schemas {
			if !slices.Contains(args, s.Name) {
				args = append(args, s.Name)
			}
		}
	}
	if err := r.script(ctx, unitDump, args...); err != nil {
		return nil, err
	}
	file, err := os.Open(r.Path(stateDir(mysqlDir, r.Volume) + "/dump/dump.tar.gz"))
	if err != nil {
		return nil, fmt.Errorf("cannot read the dump: %w", err)
	}
	return file, nil
}

// restoreStep returns the step that carries out the site's order to restore the databases.
func (r *reconciler) restoreStep() component.Step {
	h := r.controller
	order := r.CurrentPlacement().Databases.Restore
	check := func(context.Context) error {
		m, err := r.marks()
		if err == nil && order.Pending() && m.restored != order.ID && h.failedRestore().ID != order.ID {
			err = errors.New("the databases are being restored")
		}
		return err
	}
	return component.Step{Name: "restore", Check: check, Apply: func(ctx context.Context) error {
		m, err := r.marks()
		if err != nil {
			return err
		}
		if order.From == api.FromSnapshot && m.series == r.controller.series() || order.IfMissing && m.exists {
			return r.script(ctx, unitDatabases, "keep", order.ID)
		}
		dir, err := r.stage(ctx, order, m)
		if err == nil {
			err = r.swap(ctx, dir, order.ID)
		}
		if final := (failedRestore{}); errors.As(err, &final) && ctx.Err() == nil {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.failed = order
			h.failed.Error = api.Sanitize(err.Error(), 300)
			return nil
		}
		return err
	}}
}

// swap puts the staged databases in use.
func (r *reconciler) swap(ctx context.Context, dir, id string) error {
	if err := r.stopServices(ctx); err != nil {
		return err
	}
	err := r.script(ctx, unitDatabases, "swap", dir, id)
	if m, unknown := r.marks(); err != nil && unknown == nil && m.restored != id {
		return failedRestore{err}
	}
	return err
}

// failedRestore is an error that another attempt would meet again.
type failedRestore struct{ error }

func (a *Agent) failedRestore() api.CloudRestore {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.failed
}

// stage prepares the restored databases while the services keep running, and returns their directory.
func (r *reconciler) stage(ctx context.Context, order api.CloudRestore, m marks) (string, error) {
	if order.From == api.FromSnapshot {
		if m.snapshot != r.controller.series() {
			return "", failedRestore{fmt.Errorf("the volume has no snapshot of OpenStack %s", r.controller.series())}
		}
		return "before", nil
	}
	file, err := os.OpenFile(r.Path(fetchedDump), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return "", failedRestore{err}
	}
	defer os.Remove(file.Name())
	err = errors.Join(r.controller.Fetch(ctx, order.ID, file), file.Close())
	if api.NotFound.In(err) || api.Gone.In(err) || errors.As(err, new(*os.PathError)) {
		return "", failedRestore{err}
	}
	if err != nil {
		return "", err
	}
	if err := r.script(ctx, unitDatabases, "load", string(r.controller.series()), "/"+fetchedDump); err != nil {
		return "", failedRestore{fmt.Errorf("cannot load the dump; see roost host logs %s --unit %s", r.NodeName,
			unitDatabases)}
	}
	return "staged", nil
}

// reportDatabases returns the state of the databases, if this host has them.
func (a *Agent) reportDatabases(c *spec.Config) (out api.CloudDatabases) {
	if !a.Wanted(c) {
		return out
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.marks.boot == "" {
		out.Series = a.marks.series
		out.Snapshot = a.marks.snapshot
	}
	out.Restored = a.marks.restored
	out.Restore = a.failed
	return out
}
