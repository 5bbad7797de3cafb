package openstack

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
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/linux/guarded"
	"roost/appliance/spec"
)

// Controller runs OpenStack's control plane on this host.
type Controller struct {
	Host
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
func (*Controller) Name() string { return controllerPart }

// Wanted reports whether this host should run the control plane.
func (h *Controller) Wanted(c *spec.Config) bool {
	return c.OpenStack != nil && h.Placed() && (!h.usesVolume() || h.HasGroup())
}

// Steps returns the steps that install the control plane on this host, or remove it.
func (h *Controller) Steps(c *spec.Config) []component.Step {
	h.mu.Lock()
	h.evacuator.config = c
	h.mu.Unlock()
	h.Images.Retain(declaredImages(c.OpenStack))
	if h.usesVolume() && (guarded.Registry{Root: h.Root}).Frozen() { // systemd hangs on a job in a frozen slice
		return []component.Step{component.Impossible("lease", guarded.ErrFrozen)}
	}
	if !h.Wanted(c) {
		h.setMarks(marks{})
		return h.uninstallSteps(fullControlPlane())
	}
	b, err := h.newReconciler(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	steps := append([]component.Step{b.keyStep("keys", b.hasKeys, b.requestKeys)},
		h.sanRenewal.Steps(c, certServer, h.Keys, h.Now, h.Join)...)
	steps = slices.Concat(steps, b.peerSteps(controllerCertificates()))
	if b.volume && !b.cloud.FailsOver() {
		steps = append(steps, b.moveStep())
	}
	if b.ceph != nil {
		steps = append(steps, b.cephAccessStep())
	}
	ovn := []component.Step{b.start(unitNorth), b.start(unitSouth), b.start(unitNorthd)}
	if b.cloud != nil {
		ovn = slices.Insert(ovn, 2, b.start(unitRelayServer))
	}
	steps = append(steps, component.Settings(b.Root, b.all), b.restoreStep())
	if b.volume {
		steps = append(steps, b.volumeStep())
	}
	steps = append(steps, []component.Step{
		b.seriesStep(),
		{Name: "services", Parallel: [][]component.Step{
			{b.start(unitQueue)},
			{b.start(unitCache), b.start(unitFront)},
			ovn,
			{
				b.start(unitDatabase),
				{Name: "databases", Check: b.withDatabase(hasDatabases), Apply: b.withDatabase(createDatabases)},
				b.listStep(),
				{Name: "projects", Parallel: b.lanes()},
			},
		}},
		b.commitStep(),
		{Name: "workers", Parallel: b.workerLanes()},
	}...)
	return append(slices.Concat(steps, b.rotationSteps(), b.storageSteps()),
		b.throttled(component.Step{Name: "nova", Check: b.novaIsUp, Limit: 2 * time.Minute}),
		b.accountStep(),
		b.throttled(component.Step{Name: "declared resources", Check: b.hasResources, Apply: b.ensureResources,
			Limit:  2 * time.Minute,
			Serves: component.Always})) // all APIs work by then
}

// workerLanes returns the steps that start the daemons other than the APIs in the catalog. The start is bound by the
// CPUs, and an evacuation needs only those.
func (b *controlReconciler) workerLanes() [][]component.Step {
	lanes := [][]component.Step{{b.start(unitWorkers)}, {b.start(unitMaintenance)}, {b.start(unitVolumeScheduler)},
		b.volumeLane(), {b.startIf(b.spec.SRIOV, unitRPC)}}
	for _, x := range allProjects() {
		if x.kind == "" {
			lanes = append(lanes, []component.Step{b.start(unitOf(x.name)), b.probeStep(x)})
		}
	}
	for _, user := range maintainedProjects() {
		lanes = append(lanes, []component.Step{b.start(maintenanceUnitOf(user))})
	}
	if b.cloud != nil || b.hasPart("openstack-compute") {
		lanes = append(lanes, []component.Step{b.start(unitConsole)})
	}
	if b.volume {
		lanes = append(lanes, []component.Step{{Name: "registered services", Check: b.withDatabase(hasNoStaleServices),
			Apply: b.withDatabase(deleteStaleServices)}})
	}
	return lanes
}

// logIn returns a reconciler with the stored secrets, and its client.
func (h *Controller) logIn(ctx context.Context, c *spec.Config) (*controlReconciler, *novaClient, error) {
	b, err := h.newReconciler(c)
	if err == nil {
		err = b.readSecrets(passwords())
	}
	if err != nil {
		return nil, nil, err
	}
	client, err := b.connect(ctx)
	return b, client, err
}

// newReconciler returns a reconciler whose plan has no secrets yet. The first steps add them.
func (h *Controller) newReconciler(c *spec.Config) (*controlReconciler, error) {
	p, err := h.newPlan(c)
	if p.volume = h.usesVolume(); h.hasCeph(c) {
		p.ceph = &cephAccess{}
	}
	b := &controlReconciler{
		reconciler: reconciler{Host: &h.Host, plan: p, user: administratorOf(p.accounts), project: "admin"},
		controller: h,
	}
	b.deploy(controlPlane{&b.plan})
	return b, err
}

// lanes returns the steps of each API in the catalog: its schemas, its start, and their prerequisites and follow-ups.
func (b *controlReconciler) lanes() (lanes [][]component.Step) {
	for _, x := range allProjects() {
		if x.kind == "" {
			continue
		}
		var lane []component.Step
		for _, s := range x.schemas {
			if s.name == "nova_cell0" {
				continue // created with nova's
			}
			lane = append(lane, component.Step{Name: "schema " + s.name, Limit: time.Minute, Check: b.hasSchema(s),
				Apply: b.migrateSchema(s)})
			if s.name == "nova_api" {
				lane = append(lane, component.Step{Name: "cells", Check: b.hasCells,
					Apply: func(ctx context.Context) error { return b.Machine.RunUnit(ctx, unitCells) }})
			}
		}
		switch x.name {
		case "keystone":
			lane = append(lane, component.Step{Name: "administrator", Check: b.hasAdministrator,
				Apply: func(ctx context.Context) error { return b.Machine.RunUnit(ctx, unitBootstrap) }})
		case "glance":
			if b.ceph != nil {
				lane = append(lane, b.pool("glance")) // glance disables a store that is unreachable at its start
			}
		}
		lane = append(lane, b.start(unitOf(x.name)))
		if x.name == "nova" && b.volume {
			// An evacuation waits for the conductor. In a new cloud, that exits until keystone has nova's users.
			lane = append(lane, b.start(unitWorkers))
		}
		lane = append(lane, b.probeStep(x))
		if x.name == "keystone" {
			lane = append(lane, b.throttled(component.Step{Name: "catalogue", Check: b.hasCatalog,
				Apply: b.ensureCatalog, Limit: time.Minute}))
		}
		lanes = append(lanes, lane)
	}
	return lanes
}

func (b *controlReconciler) probeStep(x project) component.Step {
	return component.Step{Name: x.name, Check: b.probeAPI(x), Limit: 3 * time.Minute}
}

// controlReconciler implements the steps of the control plane.
type controlReconciler struct {
	reconciler
	controller *Controller
}

// hasKeys reads the secrets into the plan, and returns nil if the certificate of the APIs is usable.
func (b *controlReconciler) hasKeys(context.Context) error {
	if err := b.readSecrets(append(passwords(), credentialKeys()...)); err != nil {
		return err
	}
	if err := checkTokenKeys(&b.plan, b.Now()); err != nil {
		return err
	}
	for _, address := range []string{b.address, b.endpoint()} {
		if err := certificate.Usable(b.read("server.crt"), b.read("server.key"), b.read("ca.crt"), address,
			b.Now()); err != nil {
			return fmt.Errorf("certificate of the APIs: %w", err)
		}
	}
	return nil
}

// requestKeys requests the secrets, and a certificate for a new key, from the site.
func (b *controlReconciler) requestKeys(ctx context.Context) error {
	key, request, err := certificate.NewRequest()
	if err != nil {
		return err
	}
	material, err := b.Join(ctx, api.CredentialRequest{Schema: 1, Requests: map[string]string{certServer: request}})
	if err != nil {
		return err
	}
	return b.storeCredentials(material, storedFile{"server.key", key},
		storedFile{"server.crt", []byte(material.Certificates[certServer])})
}
