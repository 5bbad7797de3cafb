package ceph

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/component/ceph/units"
	"roost/appliance/spec"
)

// planned returns the files of the plan, with the keys that the site issued.
func (r *reconciler) planned() ([]component.File, error) {
	keys, err := r.issued.All()
	if err != nil {
		return nil, err
	}
	return plannedFiles(r.Plan, keys), nil
}

// hasKeys returns nil if this host has all keys that it needs from the site.
func (r *reconciler) hasKeys(context.Context) error {
	keys, err := r.issued.All()
	if err != nil {
		return err
	}
	need := append(r.Roles.UserNames(r.Node), cephx.SecretFSID, cephx.UserBootstrap, cephx.OSDKeys)
	if r.Manages && r.Spec.Objects {
		need = append(need, cephx.SecretAccess, cephx.SecretSecret)
	}
	if r.Administers() && slices.Contains(r.Spec.Pools, spec.ServicePool) {
		need = append(need, cephx.UserServices)
	}
	if r.Manages && r.Placement.Accounts != nil {
		need = append(need, cephx.AccountKeys)
	}
	for _, name := range need {
		if keys[name] == "" {
			return fmt.Errorf("the site has not issued the key of %s yet", name)
		}
	}
	records, err := r.records.All()
	if err != nil {
		return err
	}
	encrypted := slices.ContainsFunc(r.Spec.On(r.Node), r.inventory.Encrypts)
	for _, o := range records {
		encrypted = encrypted || o.Encrypted // even if the configuration no longer sets encrypt
	}
	if encrypted && !r.issued.HasDiskKey() {
		return errors.New("the site has not issued the key of encrypted disks yet")
	}
	return nil
}

// await returns a step that waits for a state of the cluster.
func (r *reconciler) await(name string, check func(*client.Status) error) component.Step {
	return component.Step{Name: name, Limit: 2 * time.Minute, Check: func(ctx context.Context) error {
		c, err := r.cache.Status(ctx)
		if err != nil {
			return err
		}
		return check(c)
	}}
}

// serviceLanes returns the steps for the configured services besides block devices, one sequence for each.
func (r *reconciler) serviceLanes() (lanes [][]component.Step) {
	if r.Spec.Files {
		lanes = append(lanes, r.fileSystem.cephFSSteps())
	}
	if r.Spec.Objects {
		lanes = append(lanes, r.gateway.gatewaySteps())
	}
	return lanes
}

// osdGrace is how long the other daemons of a host that has started wait for all of its OSDs.
const osdGrace = time.Minute

// tolerate returns a step that passes despite a broken OSD while the others serve all data. [reconciler.lastSteps]
// report that OSD.
func (r *reconciler) tolerate(step component.Step) component.Step {
	check := step.Check
	apply := step.Apply
	applied := step.Apply == nil
	filter := func(ctx context.Context, err error) error {
		if err != nil && applied && r.mayOmitOSDs(ctx) {
			return nil
		}
		return err
	}
	step.Check = func(ctx context.Context) error { return filter(ctx, check(ctx)) }
	if apply != nil {
		step.Apply = func(ctx context.Context) error {
			applied = true
			return filter(ctx, apply(ctx))
		}
	}
	return step
}

// mayOmitOSDs reports whether the steps may continue without some OSDs. The first pools wait for all, and so does a
// host that has just started, because the cluster's status may be from before that.
func (r *reconciler) mayOmitOSDs(ctx context.Context) bool {
	if r.history.awaitOSDs(r.Now()) < osdGrace {
		return false
	}
	c, err := r.cache.Status(ctx)
	return err == nil && slices.ContainsFunc(c.Pools, r.OwnsPool) && c.Reachable() == nil && !c.AnyGroup("stale")
}

// osdGates returns the steps that require all OSDs of this host to be started, and to be up and in.
func (r *reconciler) osdGates() (started, up component.Step) {
	return component.Step{Name: "OSDs", Check: r.osds.HasOSDs, Apply: r.osds.EnsureOSDs, Limit: 5 * time.Minute},
		component.Step{Name: "OSDs in the cluster", Check: r.osds.AreOSDsUp, Limit: 2 * time.Minute}
}

// osdSteps returns the steps that run the OSDs of this host. wrap is applied to those that one broken OSD fails.
func (r *reconciler) osdSteps(wrap func(component.Step) component.Step) []component.Step {
	osds, up := r.osdGates()
	if !r.Manages { // other hosts serve the data while a disk is down
		osds.Serves = r.cache.Available
		up.Serves = component.Always
	}
	steps := []component.Step{wrap(osds),
		{Name: "restart OSDs", Check: r.restarter.HasCurrentOSDs, Apply: r.restarter.RestartOSDs,
			Limit: osd.BootTimeout},
		wrap(up)}
	// Its OSDs would be purged with those of its predecessor. The next placement ends the wait.
	if d := r.Placement.Removing(r.Node); d != nil && !d.KeepDisks && d.Host != r.HostID {
		wait := func(context.Context) error {
			return fmt.Errorf("the OSDs of the former host %s are not removed yet; see 'roost site status'", d.Name)
		}
		return append([]component.Step{{Name: "former host", Check: wait, Limit: 10 * time.Minute}}, steps...)
	}
	return steps
}

// poolSteps returns the steps of a manager that precede its metadata server and gateway, which need their pools.
func (r *reconciler) poolSteps() []component.Step {
	if !r.Coordinates {
		return []component.Step{r.await("pools",
			func(c *client.Status) error { return pool.Check(c, pool.Desired(r.Spec)) })}
	}
	return []component.Step{
		r.coordinator.PoolStep(r.term),
		{Name: "capabilities", Check: r.users.hasCurrentCaps, Apply: r.users.updateCaps, Serves: component.Always},
	}
}

// lastSteps returns the steps that may wait for an operator or for data recovery, and so must block no others.
func (r *reconciler) lastSteps() []component.Step {
	osds, up := r.osdGates()
	steps := []component.Step{{Name: "purge removed OSDs", Check: r.remover.HasPurged, Apply: r.remover.Purge},
		units.ManualStep("disks", r.inventory.CheckDisks), osds, up,
		{Name: "health", Check: r.isHealthy, Limit: 5 * time.Minute}}
	for i := range steps {
		steps[i].Serves = r.cache.Available
	}
	return steps
}

// isHealthy judges the cluster only if this host is all of it. Otherwise a health gate would fail for the fault of
// another host.
func (r *reconciler) isHealthy(ctx context.Context) (err error) {
	if r.Alone() {
		var c *client.Status
		c, err = r.cache.Status(ctx)
		if err == nil && len(c.Crush.Hosts()) < 2 {
			err = c.Healthy()
		}
	}
	r.cache.RecordHealth(err == nil)
	return err
}
