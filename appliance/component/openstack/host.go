package openstack

import (
	"context"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Controller runs OpenStack's control plane on this host.
type Controller struct {
	Host
	Control bool                                  // it is a controller
	Open    func(socket string) (Database, error) // the database; nil outside of tests

	// The host's mutex guards these.
	heads map[string][]string // of the image's migrations, which do not change
	ends  map[string]string   // what libvirt says of virtual machines that are off
}

// Name returns the name of the component in the image.
func (*Controller) Name() string { return "openstack-controller" }

// Wanted reports whether this host should run the control plane.
func (h *Controller) Wanted(c *spec.Config) bool { return c.OpenStack != nil && h.Control }

// Steps returns the steps that install the control plane on this host, or remove it.
func (h *Controller) Steps(c *spec.Config) []component.Step {
	if !h.Wanted(c) {
		return h.leaves(everything(), caFile)
	}
	b, err := h.begin(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	steps := append([]component.Step{{Name: "keys", Check: b.hasKeys, Apply: b.makeKeys}},
		h.naming.Steps(c, certServer, h.Keys, h.Now, h.Join)...)
	if h.hasCeph(c) {
		b.ceph = &storage{}
		steps = append(steps, component.Step{Name: "Ceph access", Check: b.knowsCeph, Apply: b.meetCeph})
	}
	workers := [][]component.Step{{b.start(unitWorkers)}, {b.start(unitMaintenance)}, {b.start(unitVolumes)},
		b.volumeLane()}
	for _, user := range upkept() {
		workers = append(workers, []component.Step{b.start(upkeepOf(user))})
	}
	steps = append(steps, []component.Step{
		component.Settings(b.Root, b.all),
		{Name: "services", Parallel: [][]component.Step{
			{b.start(unitQueue)},
			{b.start(unitCache), b.start(unitFront)},
			{b.start(unitNorth), b.start(unitSouth), b.start(unitNorthd)},
			{
				b.start(unitDatabase),
				{Name: "databases", Check: b.asked(hasDatabases), Apply: b.asked(makeDatabases)},
				{Name: "projects", Parallel: b.lanes()},
			},
		}},
		{Name: "workers", Parallel: workers},
	}...)
	return append(append(steps, b.storageSteps()...),
		b.throttled(component.Step{Name: "nova", Check: b.novaWorks, Limit: 2 * time.Minute}),
		b.throttled(component.Step{Name: "declared resources", Check: b.hasResources, Apply: b.makeResources,
			Limit:  2 * time.Minute,
			Serves: component.Always})) // all APIs work by then
}

// begin returns the plan of the control plane without secrets, which the first steps add before any other step needs
// them.
func (h *Controller) begin(c *spec.Config) (*bringUp, error) {
	address, err := h.reached(c)
	b := &bringUp{part: part{Host: &h.Host, plan: plan{spec: c.OpenStack.Defaults(), node: h.Node, address: address},
		user: "admin", project: "admin"}, controller: h}
	b.has = &b.plan
	return b, err
}

// lanes returns the steps of each project: its schemas, its API, and what belongs before and after them.
func (b *bringUp) lanes() (lanes [][]component.Step) {
	for _, x := range allProjects() {
		var lane []component.Step
		for _, s := range x.schemas {
			if s.name == "nova_cell0" {
				continue // created with nova's
			}
			lane = append(lane, component.Step{Name: "schema " + s.name, Limit: time.Minute, Check: b.hasSchema(s),
				Apply: b.makeSchema(s)})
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
				lane = append(lane, b.pool("glance")) // glance gives up a store that it cannot reach when it starts
			}
		case "nova-metadata":
			lane = append(lane, component.Step{Name: "schema nova",
				Check: b.hasSchema(schema{"nova", "nova/db/main/migrations/versions"}), Limit: 5 * time.Minute})
		}
		lane = append(lane, b.start(unitOf(x.name)), component.Step{Name: x.name, Check: b.answers(x),
			Limit: 3 * time.Minute})
		if x.name == "keystone" {
			lane = append(lane, b.throttled(component.Step{Name: "catalogue", Check: b.hasCatalogue,
				Apply: b.makeCatalogue, Limit: time.Minute}))
		}
		lanes = append(lanes, lane)
	}
	return lanes
}

// bringUp has the checks and actions of the control plane.
type bringUp struct {
	part
	controller *Controller
}

// hasKeys reads the secrets into the plan, and returns nil if the certificate of the APIs is usable.
func (b *bringUp) hasKeys(context.Context) error {
	if err := b.readSecrets(append(passwords(), credentialKeys()...)); err != nil {
		return err
	}
	if err := b.dated(b.Now()); err != nil {
		return err
	}
	if err := certificate.Usable(b.read("server.crt"), b.read("server.key"), b.read("ca.crt"), b.address,
		b.Now()); err != nil {
		return fmt.Errorf("certificate of the APIs: %w", err)
	}
	return nil
}

// makeKeys requests the secrets, and a certificate over a new key, from the site.
func (b *bringUp) makeKeys(ctx context.Context) error {
	key, request, err := certificate.NewRequest()
	if err != nil {
		return err
	}
	material, err := b.Join(ctx, api.CredentialRequest{Schema: 1, Requests: map[string]string{certServer: request}})
	if err != nil {
		return err
	}
	return b.keep(material, kept{"server.key", key}, kept{"server.crt", []byte(material.Certificates[certServer])})
}
