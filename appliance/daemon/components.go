package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/config"
	"roost/appliance/linux"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
)

// statusFile tells programs of this machine how far its components are; roostd gate reads it.
const statusFile = "run/roost/components.json"

// makers make each component of a host.
func makers() []maker { return []maker{makeKubernetes, makeCeph, makeOpenStack, makeCompute} }

// maker makes one component for a host, and what else of it must run as long as the host does, if anything.
type maker func(*place) (component.Component, func(context.Context) error, error)

// place is where a component is to be brought up.
type place struct {
	*daemon
	assignment *api.Assignment
	site       *client.Client
	image      []images.Component // of the running release
}

// keys opens the directory of what a component has of its own on this host.
func (p *place) keys(component string) (*durable.Dir, error) {
	return durable.Open(filepath.Join(p.root, linux.StateDir, component), 0o600)
}

// join asks the site for what this host needs of a component.
func (p *place) join(component string) func(context.Context, api.CredentialRequest) (*api.Credentials, error) {
	return func(ctx context.Context, join api.CredentialRequest) (*api.Credentials, error) {
		return p.site.Join(ctx, component, join)
	}
}

// components puts together what brings up the components of this host, and what else of them runs.
func (d *daemon) components(
	id *trust.Identity, site *client.Client,
) (*component.Agent, []func(context.Context) error, error) {
	image, err := linux.ImageComponents(d.root)
	if err != nil {
		return nil, nil, err
	}
	agent := &component.Agent{
		Log: d.log, Settle: d.faults.Settle, Expect: d.faults.Expect, ID: id.Assignment.Host, Node: id.Assignment.Name,
	}
	for _, c := range image {
		agent.Image = append(agent.Image, c.Name)
	}
	var loops []func(context.Context) error
	at := &place{daemon: d, assignment: id.Assignment, site: site, image: image}
	for _, make := range makers() {
		component, run, err := make(at)
		if err != nil {
			return nil, nil, err
		}
		agent.Components = append(agent.Components, component)
		if run != nil {
			loops = append(loops, run)
		}
	}
	config, _ := config.Committed(d.state.Read) // the node tells why there is none, or not the last
	if config == nil {
		return agent, loops, nil // nothing is begun, and nothing taken away
	}
	agent.Configure(config)
	return agent, loops, nil
}

// writeStatus leaves the components' states to programs of this machine.
func writeStatus(root string, list []api.Component) error {
	b, err := json.Marshal(list)
	path := filepath.Join("/", root, statusFile)
	if err == nil {
		err = linux.Replace(path, b, 0o644)
	}
	if err != nil {
		return fmt.Errorf("cannot tell the state of components: %w", err)
	}
	return nil
}

// readStatus returns how the daemon sees a component: nil when it is ready or not wanted.
func readStatus(root, name string) error {
	b, err := os.ReadFile(filepath.Join("/", root, statusFile))
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("the daemon has not looked at it yet")
	}
	var list []api.Component
	if err == nil {
		err = json.Unmarshal(b, &list)
	}
	if err != nil {
		return fmt.Errorf("cannot read the state of components: %w", err)
	}
	for _, c := range list {
		if c.Name == name && c.State != api.Ready {
			return fmt.Errorf("%s is %s at %s: %s", name, c.State, c.Step, c.Reason)
		}
	}
	return nil
}
