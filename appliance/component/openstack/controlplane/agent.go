package controlplane

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/tlsproxy"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/linux/guarded"
	"roost/appliance/spec"
)

// Agent runs OpenStack's control plane on this host.
type Agent struct {
	deployment.Part
	Placed func() bool // reports whether the control plane is placed on this host
	// RunsWorkloads is true if VMs and pods share this host's memory.
	RunsWorkloads bool
	// HasGroup reports whether the control plane's service group is active on this host.
	HasGroup func() bool
	Open     func(socket string) (Database, error) // opens the database; nil outside of tests
	BootID   string
	OnTrial  func() bool // reports whether the running release is not committed yet; nil: it is
	// Fetch downloads the dump of a restore from the site.
	Fetch func(ctx context.Context, restore string, to io.Writer) error
	// Images imports the declared images.
	Images *vmimage.Importer

	sanRenewal component.SANRenewal
	loaded     atomic.Bool // this host is a standby, and its services run

	mu        sync.Mutex          // guards the fields below
	marks     marks               // marks of the databases, while this host has them
	failed    api.CloudRestore    // last restore that has failed here
	heads     map[string][]string // Alembic heads of the image, which do not change
	evacuator evacuator
}

// Name returns the name of the component in the image.
func (*Agent) Name() string { return deployment.ControllerPart }

// Wanted reports whether this host should run the control plane.
func (a *Agent) Wanted(c *spec.Config) bool {
	return c.OpenStack != nil && a.Placed() && (!a.usesVolume() || a.HasGroup())
}

// Steps returns the steps that install the control plane or its standby on this host, or remove them.
func (a *Agent) Steps(c *spec.Config) []component.Step {
	a.mu.Lock()
	a.evacuator.config = c
	a.mu.Unlock()
	a.Images.Retain(declaredImages(c.OpenStack))
	if a.usesVolume() && (guarded.Registry{Root: a.Root}).Frozen() { // systemd hangs on a job in a frozen slice
		return []component.Step{component.Impossible("lease", guarded.ErrFrozen)}
	}
	active := a.Wanted(c)
	standby := !active && a.isStandby(c)
	if !active {
		a.setMarks(marks{})
	}
	if !standby {
		a.loaded.Store(false)
	}
	if !active && !standby {
		return a.UninstallSteps(fullLayout())
	}
	r, err := a.newReconciler(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	if standby {
		return append(r.setupSteps(c), r.standbySteps()...)
	}
	return append(r.setupSteps(c), r.activeSteps()...)
}

// setupSteps returns the steps that write the keys and the settings.
func (r *reconciler) setupSteps(c *spec.Config) []component.Step {
	steps := append([]component.Step{r.KeyStep("keys", r.hasKeys, r.requestKeys)},
		r.controller.sanRenewal.Steps(c, openstack.CertServer, r.Keys, r.Now, r.Join)...)
	steps = slices.Concat(steps, r.PeerSteps(openstack.ControllerCertificates()))
	if r.Volume && !r.Cloud.FailsOver() {
		steps = append(steps, r.moveStep())
	}
	if r.Ceph != nil {
		steps = append(steps, r.CephAccessStep())
	}
	return append(steps, component.Settings(r.Root, r.AllFiles))
}

// activeSteps returns the steps that start the services on the host that has the databases.
func (r *reconciler) activeSteps() []component.Step {
	ovn := []component.Step{r.Start(deployment.UnitNorth), r.Start(deployment.UnitSouth),
		r.Start(deployment.UnitNorthd)}
	if r.Cloud != nil {
		ovn = slices.Insert(ovn, 2, r.Start(tlsproxy.UnitRelayServer))
	}
	steps := []component.Step{r.restoreStep()}
	if r.Volume {
		steps = append(steps, r.volumeStep())
	}
	steps = append(steps, []component.Step{
		r.seriesStep(),
		{Name: "services", Parallel: [][]component.Step{
			{r.Start(deployment.UnitQueue)},
			{r.Start(unitCache), r.Start(UnitFront)},
			ovn,
			{
				r.Start(deployment.UnitDatabase),
				{Name: "databases", Check: r.withDatabase(hasDatabases), Apply: r.withDatabase(createDatabases)},
				r.listStep(),
				{Name: "projects", Parallel: r.lanes()},
			},
		}},
		r.commitStep(),
		{Name: "workers", Parallel: r.workerLanes()},
	}...)
	return append(slices.Concat(steps, r.rotationSteps(), r.storageSteps()),
		r.Throttled(component.Step{Name: "nova", Check: r.novaIsUp, Limit: 2 * time.Minute}),
		r.accountStep(),
		r.Throttled(component.Step{Name: "declared resources", Check: r.hasResources, Apply: r.ensureResources,
			Limit:  2 * time.Minute,
			Serves: component.Always})) // all APIs work by then
}

// workerLanes returns the steps that start the daemons other than the APIs in the catalog. The start is bound by the
// CPUs, and an evacuation needs only those.
func (r *reconciler) workerLanes() [][]component.Step {
	lanes := [][]component.Step{{r.Start(unitWorkers)}, {r.Start(unitMaintenance)}, {r.Start(unitVolumeScheduler)},
		r.volumeLane(), {r.StartIf(r.Spec.SRIOV, unitRPC)}}
	for _, x := range deployment.AllProjects() {
		if x.Kind == "" {
			lanes = append(lanes, []component.Step{r.Start(deployment.UnitOf(x.Name)), r.probeStep(x)})
		}
	}
	for _, user := range maintainedProjects() {
		lanes = append(lanes, []component.Step{r.Start(maintenanceUnitOf(user))})
	}
	if r.Cloud != nil || r.HasPart("openstack-compute") {
		lanes = append(lanes, []component.Step{r.Start(unitConsole)})
	}
	if r.Volume {
		lanes = append(lanes, []component.Step{{Name: "registered services", Check: r.withDatabase(hasNoStaleServices),
			Apply: r.withDatabase(deleteStaleServices)}})
	}
	return lanes
}

// logIn returns a reconciler with the stored secrets, and its client.
func (a *Agent) logIn(ctx context.Context, c *spec.Config) (*reconciler, *nova.Client, error) {
	r, err := a.newReconciler(c)
	if err == nil {
		err = r.ReadSecrets(openstack.Passwords())
	}
	if err != nil {
		return nil, nil, err
	}
	client, err := r.Connect(ctx)
	return r, client, err
}

// newReconciler returns a reconciler whose plan has no secrets yet. The first steps add them.
func (a *Agent) newReconciler(c *spec.Config) (*reconciler, error) {
	p, err := a.NewPlan(c)
	p.Volume = a.usesVolume()
	if a.HasCeph(c) {
		p.Ceph = &deployment.CephAccess{}
	}
	r := &reconciler{
		Reconciler: deployment.Reconciler{Part: &a.Part, Plan: p, User: openstack.AdministratorOf(p.Accounts),
			Project: "admin"},
		controller: a,
	}
	r.Deploy(layout{&r.Plan})
	return r, err
}

// lanes returns the steps of each API in the catalog: its schemas, its start, and their prerequisites and follow-ups.
func (r *reconciler) lanes() (lanes [][]component.Step) {
	for _, x := range deployment.AllProjects() {
		if x.Kind == "" {
			continue
		}
		var lane []component.Step
		for _, s := range x.Schemas {
			if s.Name == "nova_cell0" {
				continue // created with nova's
			}
			lane = append(lane, component.Step{Name: "schema " + s.Name, Limit: time.Minute, Check: r.hasSchema(s),
				Apply: r.migrateSchema(s)})
			if s.Name == "nova_api" {
				lane = append(lane, component.Step{Name: "cells", Check: r.hasCells,
					Apply: func(ctx context.Context) error { return r.Machine.RunUnit(ctx, unitCells) }})
			}
		}
		switch x.Name {
		case "keystone":
			lane = append(lane, component.Step{Name: "administrator", Check: r.hasAdministrator,
				Apply: func(ctx context.Context) error { return r.Machine.RunUnit(ctx, unitBootstrap) }})
		case "glance":
			if r.Ceph != nil {
				lane = append(lane, r.PoolStep("glance")) // glance disables a store that is unreachable at its start
			}
		}
		lane = append(lane, r.Start(deployment.UnitOf(x.Name)))
		// An evacuation waits for these. In a new cloud, the conductor would exit until keystone has nova's users.
		switch {
		case x.Name == "nova" && r.Volume:
			lane = append(lane, r.Start(unitWorkers))
		case x.Name == "cinder" && r.Volume && r.Ceph != nil:
			lane = append(lane, r.Start(unitVolume))
		}
		lane = append(lane, r.probeStep(x))
		if x.Name == "keystone" {
			lane = append(lane, r.Throttled(component.Step{Name: "catalogue", Check: r.hasCatalog,
				Apply: r.ensureCatalog, Limit: time.Minute}))
		}
		lanes = append(lanes, lane)
	}
	return lanes
}

func (r *reconciler) probeStep(x deployment.Project) component.Step {
	return component.Step{Name: x.Name, Check: r.ProbeAPI(x), Limit: 3 * time.Minute}
}

// reconciler implements the steps of the control plane.
type reconciler struct {
	deployment.Reconciler
	controller *Agent
}

// hasKeys reads the secrets into the plan, and returns nil if the certificate of the APIs is usable.
func (r *reconciler) hasKeys(context.Context) error {
	if err := r.ReadSecrets(append(openstack.Passwords(), openstack.CredentialKeys()...)); err != nil {
		return err
	}
	if err := checkTokenKeys(&r.Plan, r.Now()); err != nil {
		return err
	}
	for _, address := range []string{r.Address, r.Endpoint()} {
		if err := certificate.Usable(r.ReadKey("server.crt"), r.ReadKey("server.key"), r.ReadKey("ca.crt"), address,
			r.Now()); err != nil {
			return fmt.Errorf("certificate of the APIs: %w", err)
		}
	}
	return nil
}

// requestKeys requests the secrets, and a certificate for a new key, from the site.
func (r *reconciler) requestKeys(ctx context.Context) error {
	key, request, err := certificate.NewRequest()
	if err != nil {
		return err
	}
	material, err := r.Join(ctx, api.CredentialRequest{Schema: 1,
		Requests: map[string]string{openstack.CertServer: request}})
	if err != nil {
		return err
	}
	return r.StoreCredentials(material, deployment.StoredFile{Name: "server.key", Text: key},
		deployment.StoredFile{Name: "server.crt", Text: []byte(material.Certificates[openstack.CertServer])})
}
