package controlplane

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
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

	mu        sync.Mutex          // guards the fields below
	marks     marks               // of the databases, while this host has them
	failed    api.CloudRestore    // last restore that has failed here
	heads     map[string][]string // Alembic heads of the image, which do not change
	evacuator evacuator
}

// Name returns the name of the component in the image.
func (*Agent) Name() string { return deployment.ControllerPart }

// Wanted reports whether this host should run the control plane.
func (h *Agent) Wanted(c *spec.Config) bool {
	return c.OpenStack != nil && h.Placed() && (!h.usesVolume() || h.HasGroup())
}

// Steps returns the steps that install the control plane on this host, or remove it.
func (h *Agent) Steps(c *spec.Config) []component.Step {
	h.mu.Lock()
	h.evacuator.config = c
	h.mu.Unlock()
	h.Images.Retain(declaredImages(c.OpenStack))
	if h.usesVolume() && (guarded.Registry{Root: h.Root}).Frozen() { // systemd hangs on a job in a frozen slice
		return []component.Step{component.Impossible("lease", guarded.ErrFrozen)}
	}
	if !h.Wanted(c) {
		h.setMarks(marks{})
		return h.UninstallSteps(fullLayout())
	}
	b, err := h.newReconciler(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	steps := append([]component.Step{b.KeyStep("keys", b.hasKeys, b.requestKeys)},
		h.sanRenewal.Steps(c, openstack.CertServer, h.Keys, h.Now, h.Join)...)
	steps = slices.Concat(steps, b.PeerSteps(openstack.ControllerCertificates()))
	if b.Volume && !b.Cloud.FailsOver() {
		steps = append(steps, b.moveStep())
	}
	if b.Ceph != nil {
		steps = append(steps, b.CephAccessStep())
	}
	ovn := []component.Step{b.Start(deployment.UnitNorth), b.Start(deployment.UnitSouth),
		b.Start(deployment.UnitNorthd)}
	if b.Cloud != nil {
		ovn = slices.Insert(ovn, 2, b.Start(tlsproxy.UnitRelayServer))
	}
	steps = append(steps, component.Settings(b.Root, b.AllFiles), b.restoreStep())
	if b.Volume {
		steps = append(steps, b.volumeStep())
	}
	steps = append(steps, []component.Step{
		b.seriesStep(),
		{Name: "services", Parallel: [][]component.Step{
			{b.Start(deployment.UnitQueue)},
			{b.Start(unitCache), b.Start(UnitFront)},
			ovn,
			{
				b.Start(deployment.UnitDatabase),
				{Name: "databases", Check: b.withDatabase(hasDatabases), Apply: b.withDatabase(createDatabases)},
				b.listStep(),
				{Name: "projects", Parallel: b.lanes()},
			},
		}},
		b.commitStep(),
		{Name: "workers", Parallel: b.workerLanes()},
	}...)
	return append(slices.Concat(steps, b.rotationSteps(), b.storageSteps()),
		b.Throttled(component.Step{Name: "nova", Check: b.novaIsUp, Limit: 2 * time.Minute}),
		b.accountStep(),
		b.Throttled(component.Step{Name: "declared resources", Check: b.hasResources, Apply: b.ensureResources,
			Limit:  2 * time.Minute,
			Serves: component.Always})) // all APIs work by then
}

// workerLanes returns the steps that start the daemons other than the APIs in the catalog. The start is bound by the
// CPUs, and an evacuation needs only those.
func (b *reconciler) workerLanes() [][]component.Step {
	lanes := [][]component.Step{{b.Start(unitWorkers)}, {b.Start(unitMaintenance)}, {b.Start(unitVolumeScheduler)},
		b.volumeLane(), {b.StartIf(b.Spec.SRIOV, unitRPC)}}
	for _, x := range deployment.AllProjects() {
		if x.Kind == "" {
			lanes = append(lanes, []component.Step{b.Start(deployment.UnitOf(x.Name)), b.probeStep(x)})
		}
	}
	for _, user := range maintainedProjects() {
		lanes = append(lanes, []component.Step{b.Start(maintenanceUnitOf(user))})
	}
	if b.Cloud != nil || b.HasPart("openstack-compute") {
		lanes = append(lanes, []component.Step{b.Start(unitConsole)})
	}
	if b.Volume {
		lanes = append(lanes, []component.Step{{Name: "registered services", Check: b.withDatabase(hasNoStaleServices),
			Apply: b.withDatabase(deleteStaleServices)}})
	}
	return lanes
}

// logIn returns a reconciler with the stored secrets, and its client.
func (h *Agent) logIn(ctx context.Context, c *spec.Config) (*reconciler, *nova.Client, error) {
	b, err := h.newReconciler(c)
	if err == nil {
		err = b.ReadSecrets(openstack.Passwords())
	}
	if err != nil {
		return nil, nil, err
	}
	client, err := b.Connect(ctx)
	return b, client, err
}

// newReconciler returns a reconciler whose plan has no secrets yet. The first steps add them.
func (h *Agent) newReconciler(c *spec.Config) (*reconciler, error) {
	p, err := h.NewPlan(c)
	if p.Volume = h.usesVolume(); h.HasCeph(c) {
		p.Ceph = &deployment.CephAccess{}
	}
	b := &reconciler{
		Reconciler: deployment.Reconciler{Part: &h.Part, Plan: p, User: openstack.AdministratorOf(p.Accounts),
			Project: "admin"},
		controller: h,
	}
	b.Deploy(layout{&b.Plan})
	return b, err
}

// lanes returns the steps of each API in the catalog: its schemas, its start, and their prerequisites and follow-ups.
func (b *reconciler) lanes() (lanes [][]component.Step) {
	for _, x := range deployment.AllProjects() {
		if x.Kind == "" {
			continue
		}
		var lane []component.Step
		for _, s := range x.Schemas {
			if s.Name == "nova_cell0" {
				continue // created with nova's
			}
			lane = append(lane, component.Step{Name: "schema " + s.Name, Limit: time.Minute, Check: b.hasSchema(s),
				Apply: b.migrateSchema(s)})
			if s.Name == "nova_api" {
				lane = append(lane, component.Step{Name: "cells", Check: b.hasCells,
					Apply: func(ctx context.Context) error { return b.Machine.RunUnit(ctx, unitCells) }})
			}
		}
		switch x.Name {
		case "keystone":
			lane = append(lane, component.Step{Name: "administrator", Check: b.hasAdministrator,
				Apply: func(ctx context.Context) error { return b.Machine.RunUnit(ctx, unitBootstrap) }})
		case "glance":
			if b.Ceph != nil {
				lane = append(lane, b.PoolStep("glance")) // glance disables a store that is unreachable at its start
			}
		}
		lane = append(lane, b.Start(deployment.UnitOf(x.Name)))
		if x.Name == "nova" && b.Volume {
			// An evacuation waits for the conductor. In a new cloud, that exits until keystone has nova's users.
			lane = append(lane, b.Start(unitWorkers))
		}
		lane = append(lane, b.probeStep(x))
		if x.Name == "keystone" {
			lane = append(lane, b.Throttled(component.Step{Name: "catalogue", Check: b.hasCatalog,
				Apply: b.ensureCatalog, Limit: time.Minute}))
		}
		lanes = append(lanes, lane)
	}
	return lanes
}

func (b *reconciler) probeStep(x deployment.Project) component.Step {
	return component.Step{Name: x.Name, Check: b.ProbeAPI(x), Limit: 3 * time.Minute}
}

// reconciler implements the steps of the control plane.
type reconciler struct {
	deployment.Reconciler
	controller *Agent
}

// hasKeys reads the secrets into the plan, and returns nil if the certificate of the APIs is usable.
func (b *reconciler) hasKeys(context.Context) error {
	if err := b.ReadSecrets(append(openstack.Passwords(), openstack.CredentialKeys()...)); err != nil {
		return err
	}
	if err := checkTokenKeys(&b.Plan, b.Now()); err != nil {
		return err
	}
	for _, address := range []string{b.Address, b.Endpoint()} {
		if err := certificate.Usable(b.ReadKey("server.crt"), b.ReadKey("server.key"), b.ReadKey("ca.crt"), address,
			b.Now()); err != nil {
			return fmt.Errorf("certificate of the APIs: %w", err)
		}
	}
	return nil
}

// requestKeys requests the secrets, and a certificate for a new key, from the site.
func (b *reconciler) requestKeys(ctx context.Context) error {
	key, request, err := certificate.NewRequest()
	if err != nil {
		return err
	}
	material, err := b.Join(ctx, api.CredentialRequest{Schema: 1,
		Requests: map[string]string{openstack.CertServer: request}})
	if err != nil {
		return err
	}
	return b.StoreCredentials(material, deployment.StoredFile{Name: "server.key", Text: key},
		deployment.StoredFile{Name: "server.crt", Text: []byte(material.Certificates[openstack.CertServer])})
}
