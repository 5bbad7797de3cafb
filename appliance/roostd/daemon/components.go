package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
)

// statusFile publishes the components' states to local programs. roostd gate reads it.
const statusFile = "run/roost/components.json"

// factories returns the constructor of each component.
func factories() []factory { return []factory{newKubernetes, newCeph, newOpenStack, newCompute} }

// factory creates one component for a host. It may also return a loop that must run as long as the daemon does.
type factory func(*componentEnv) (component.Component, func(context.Context) error, error)

// componentEnv is the host environment in which components are created.
type componentEnv struct {
	*daemon
	assignment *api.Assignment
	site       *client.Client
	image      []images.Component // components of the running release
}

// keys opens a component's private directory on this host.
func (env *componentEnv) keys(component string) (*durable.Dir, error) {
	return durable.Open(filepath.Join(env.root, linux.StateDir, component), 0o600)
}

// join returns a function that requests this host's credentials for a component from the site.
func (env *componentEnv) join(component string) func(context.Context, api.CredentialRequest) (*api.Credentials, error) {
	return func(ctx context.Context, join api.CredentialRequest) (*api.Credentials, error) {
		return env.site.Join(ctx, component, join)
	}
}

// components returns the agent that manages this host's components, and their background loops.
func (d *daemon) components(
	id *trust.Identity, site *client.Client,
) (*component.Agent, []func(context.Context) error, error) {
	image, err := linux.ImageComponents(d.root)
	if err != nil {
		return nil, nil, err
	}
	agent := &component.Agent{
		Log: d.log, Reconcile: d.faults.Reconcile, Expect: d.faults.Expect, ID: id.Assignment.Host,
		Node: id.Assignment.Name,
	}
	for _, c := range image {
		agent.Image = append(agent.Image, c.Name)
	}
	var loops []func(context.Context) error
	env := &componentEnv{daemon: d, assignment: id.Assignment, site: site, image: image}
	for _, create := range factories() {
		component, run, err := create(env)
		if err != nil {
			return nil, nil, err
		}
		agent.Components = append(agent.Components, component)
		if run != nil {
			loops = append(loops, run)
		}
	}
	if id.Assignment.Personality.RunsControlPlane() &&
		(slices.Contains(agent.Image, "ceph") || slices.Contains(agent.Image, "kubernetes")) {
		loops = append(loops, func(ctx context.Context) error { return d.followIsolations(ctx, id, site) })
	}
	if slices.Contains(agent.Image, "kubernetes") {
		relay, err := d.registryRelay(id, site)
		if err != nil {
			return nil, nil, err
		}
		loops = append(loops, relay)
	}
	loops = append(loops, func(ctx context.Context) error { return d.listWorkloads(ctx, id, site, agent) })
	loops = append(loops, func(ctx context.Context) error { return d.publishGuestAddresses(ctx, agent) })
	loops = append(loops, func(ctx context.Context) error { return d.powerOffGuests(ctx, id, site, agent) })
	loops = append(loops, func(ctx context.Context) error { return d.serveInspections(ctx, id, site, agent) })
	loops = append(loops, func(ctx context.Context) error { return d.repairVolumes(ctx, id, site) })
	loops = append(loops, func(ctx context.Context) error { return d.takeSnapshots(ctx, id, site, agent) })
	loops = append(loops, func(ctx context.Context) error { return d.flushVolumes(ctx, id, site) })
	loops = append(loops, func(ctx context.Context) error { return d.sendDumps(ctx, id, site, agent) })
	config, _ := config.Committed(d.state.Read) // the configuration agent reports the error
	if config == nil {
		return agent, loops, nil // nothing is started or removed
	}
	agent.Configure(config)
	return agent, loops, nil
}

// writeStatus writes the components' states to statusFile.
func writeStatus(root string, list []api.Component) error {
	b, err := json.Marshal(list)
	path := filepath.Join("/", root, statusFile)
	if err == nil {
		err = linux.Replace(path, b, 0o644)
	}
	if err != nil {
		return fmt.Errorf("cannot write the state of components: %w", err)
	}
	return nil
}

// readStatus returns an error unless the daemon reports a component as ready, or the component is disabled.
func readStatus(root, name string) error {
	var list []api.Component
	path := filepath.Join("/", root, statusFile)
	found, err := durable.ReadJSON(os.ReadFile, path, &list)
	if err != nil {
		return fmt.Errorf("cannot read the state of components: %w", err)
	}
	if !found {
		return errors.New("the daemon has not checked it yet")
	}
	for _, c := range list {
		if c.Name == name && c.State != api.Ready {
			return fmt.Errorf("%s is %s at %s: %s", name, c.State, c.Step, c.Reason)
		}
	}
	return nil
}
