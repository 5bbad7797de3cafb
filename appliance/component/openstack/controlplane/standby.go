package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/spec"
)

// Most of the control plane's start is Python loading modules, so the controllers that may take it over keep its
// stateless services loaded. Each of those has a hold file, and waits before its first connection to a database for as
// long as that exists (see the edit of oslo.db in recipes/parts/openstack-controller.yaml). It gets no request either,
// because the proxies do not run, and its message queue is local. The host that takes over removes the file in the step
// that would have started the service, so the order of the steps and their checks are those of a cold start.
//
// These services are in the slice of the service group. The guard therefore freezes them with the databases, and they
// end when the group leaves the host: a process that has been active never becomes a standby.
//
// Rejected: letting the services retry their connections. They would log a warning each second, and reach a database
// before its schema is checked.

// holdFile returns the file that keeps a service waiting.
func holdFile(unit string) component.File {
	return component.File{Path: deployment.RunDir + "/standby/" + strings.TrimSuffix(unit, ".service"), Mode: 0o644}
}

// onStandby returns a service that a standby runs, too.
func onStandby(u deployment.Service) deployment.Service {
	u.Standby = true
	return u
}

// standbyMemory is the MiB that nova must withhold from the VMs of a standby.
const standbyMemory = 2048

// isStandby reports whether this host keeps the services loaded while another one runs the control plane.
func (a *Agent) isStandby(c *spec.Config) bool {
	if c.OpenStack == nil || !a.HasPart(a.Name()) || !a.CurrentPlacement().Cloud.MayTakeOver(a.Node) {
		return false
	}
	if !a.RunsWorkloads {
		return true
	}
	total, err := a.Machine.Memory()
	if err != nil {
		return false
	}
	var storage int64
	if a.Storage != nil {
		storage = a.Storage(c, total)
	}
	share := int(total>>20) - openstack.ReservedMemory(c, total, storage)
	return openstack.MemoryOverhead(c, a.CurrentPlacement(), share, true) >= standbyMemory
}

// standbySteps returns the steps that load the services. They follow those that write the keys and the settings.
func (r *reconciler) standbySteps() []component.Step {
	return []component.Step{
		{Name: "hold", Check: r.isHeld, Apply: r.hold},
		{Name: "failed services", Check: r.hasNoFailed, Apply: r.resetFailed},
		{Name: "standby", Check: r.isLoaded, Apply: r.load, Limit: r.Start(deployment.UnitQueue).Limit},
	}
}

// standbyUnits returns the services of a standby, in the order of their start.
func (r *reconciler) standbyUnits() (names []string) {
	for _, u := range r.Services() {
		if u.Standby {
			names = append(names, u.Name)
		}
	}
	return names
}

func (r *reconciler) holds(unit string) bool { return r.HasFile(holdFile(unit).Path) }

func (r *reconciler) isHeld(context.Context) error {
	for _, unit := range r.standbyUnits() {
		if !r.holds(unit) {
			return fmt.Errorf("%s may have been active", unit)
		}
	}
	return nil
}

// hold writes the missing hold files, each after its service has stopped.
func (r *reconciler) hold(ctx context.Context) error {
	for _, unit := range slices.Backward(r.standbyUnits()) {
		if r.holds(unit) {
			continue
		}
		if err := r.Machine.StopUnit(ctx, unit); err != nil {
			return err
		}
		if err := holdFile(unit).Write(r.Root); err != nil {
			return err
		}
	}
	return nil
}

// failedUnits returns the services that have failed, such as by a timeout when the group left this host.
func (r *reconciler) failedUnits(ctx context.Context) (names []string, err error) {
	for _, u := range r.Services() {
		state, err := r.Machine.UnitState(ctx, u.Name)
		if err != nil {
			return nil, err
		}
		if state == "failed" {
			names = append(names, u.Name)
		}
	}
	return names, nil
}

func (r *reconciler) hasNoFailed(ctx context.Context) error {
	names, err := r.failedUnits(ctx)
	if len(names) > 0 {
		return fmt.Errorf("%s has failed", names[0])
	}
	return err
}

func (r *reconciler) resetFailed(ctx context.Context) error {
	names, err := r.failedUnits(ctx)
	for _, unit := range names {
		err = errors.Join(err, r.Machine.StopUnit(ctx, unit))
	}
	return err
}

// isLoaded returns nil if all services run with the current settings, or if their start has to wait. They start only
// while another host serves: nova's conductor needs its APIs, and a host that has just booted starts its VMs first.
func (r *reconciler) isLoaded(ctx context.Context) (err error) {
	for _, unit := range r.standbyUnits() {
		err = cmp.Or(err, r.Reconciler.Start(unit).Check(ctx))
	}
	r.controller.loaded.Store(err == nil)
	if err != nil && !r.ownerServes(ctx) {
		return nil
	}
	return err
}

// ownerServes reports whether all APIs of the active control plane respond.
func (r *reconciler) ownerServes(ctx context.Context) bool {
	return !slices.ContainsFunc(deployment.AllProjects(), func(x deployment.Project) bool {
		return r.ProbeAPI(x)(ctx) != nil
	})
}

// load starts the services that do not run with the current settings.
func (r *reconciler) load(ctx context.Context) (err error) {
	for _, unit := range r.standbyUnits() {
		if start := r.Reconciler.Start(unit); start.Check(ctx) != nil {
			err = errors.Join(err, start.Apply(ctx))
		}
	}
	return err
}

// Start returns the step that starts a service of the active control plane, or lets that of a standby continue.
func (r *reconciler) Start(unit string) component.Step {
	start := r.Reconciler.Start(unit)
	step := start
	step.Check = func(ctx context.Context) error {
		if r.holds(unit) {
			return fmt.Errorf("%s is on standby", unit)
		}
		return start.Check(ctx)
	}
	step.Apply = func(ctx context.Context) error {
		if errors.Is(start.Check(ctx), component.ErrOutdated) && r.holds(unit) { // it must not continue
			if err := r.Machine.StopUnit(ctx, unit); err != nil {
				return err
			}
		}
		if err := os.RemoveAll(r.Path(holdFile(unit).Path)); err != nil || start.Check(ctx) == nil {
			return err
		}
		return start.Apply(ctx)
	}
	return step
}
