package deployment

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/session"
	"roost/appliance/spec"
	"roost/images"
)

const responseTTL = 25 * time.Second // the steps also probe every API

// recordResponse records that a project's API responded.
func (p *Part) recordResponse(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.responded == nil {
		p.responded = map[string]time.Time{}
	}
	p.responded[name] = p.Now()
}

// RespondedRecently reports whether a probe of a project's API has just succeeded.
func (p *Part) RespondedRecently(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	since := p.Now().Sub(p.responded[name])
	return since >= 0 && since < responseTTL
}

// HasFile reports whether a file exists on the running machine.
func (p *Part) HasFile(name string) bool {
	_, err := os.Stat(filepath.Join("/", p.Root, name))
	return err == nil
}

// ControllerPart is the component of the release that has the control plane.
const ControllerPart = "openstack-controller"

// Machine is the host interface that OpenStack needs; linux.Machine implements it.
type Machine interface {
	component.Machine
	RunUnit(ctx context.Context, unit string) error // runs a oneshot unit and waits for it
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
	Memory() (int64, error) // bytes
	Space() (int64, error)  // size of the state partition, bytes
	ShuttingDown(ctx context.Context) (bool, error)
}

// Part is one of OpenStack's two parts on a host. The agents of the control plane and the hypervisor each embed one.
type Part struct {
	Root    string // root directory; / outside of tests
	Machine Machine
	Keys    component.Files // this part's own key directory
	Join    func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	// JoinCeph is like Join, for the site's Ceph.
	JoinCeph    func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	Image       []images.Component      // running release
	Node        string                  // name of this host
	Controllers []string                // controller URLs
	Placement   func() *api.Placement   // nil: all of OpenStack is on this host
	RunsCeph    func(*spec.Config) bool // reports whether this host has daemons of Ceph; nil: it has
	// Monitors returns the current monitors of Ceph for mon_host; nil or empty: those that came with the keys.
	Monitors func() string
	// Storage returns the bytes of this host's memory that Ceph needs; nil: none.
	Storage func(c *spec.Config, memory int64) int64
	Now     func() time.Time
	// Dial connects to the services; nil outside of tests.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// InspectQueues replaces the queries of the message broker; nil outside of tests.
	InspectQueues func(queues []string) ([]Backlog, error)

	Throttle component.Throttle // results of the checks that are expensive for the services
	Sessions session.Cache

	mu        sync.Mutex           // guards responded
	responded map[string]time.Time // time of the last response of each API
}

// advertisedAddress returns the address at which others reach this host.
func (p *Part) advertisedAddress(c *spec.Config) (string, error) {
	address, err := component.Address(c, p.Machine, component.Controllers(p.Controllers)...)
	if err != nil {
		return "", err
	}
	return address.String(), nil
}

// CurrentPlacement returns the site's placement, which is empty if the part has none.
func (p *Part) CurrentPlacement() *api.Placement {
	if p.Placement == nil {
		return &api.Placement{}
	}
	return p.Placement()
}

// HasPart reports whether the running release has a component.
func (p *Part) HasPart(name string) bool {
	return slices.ContainsFunc(p.Image, func(part images.Component) bool { return part.Name == name })
}

// NewPlan returns a plan without secrets.
func (p *Part) NewPlan(c *spec.Config) (plan Plan, err error) {
	placement := p.CurrentPlacement()
	plan = Plan{Spec: c.OpenStack.Defaults(), NodeName: p.Node, DNS: c.DNS, MTUs: MTUsOf(c), Cloud: placement.Cloud}
	plan.Accounts = placement.Accounts
	plan.Generation = placement.Secrets.Generation(openstack.Name, api.SecretsSwitching)
	plan.CephGeneration = component.CephGeneration(placement.Secrets)
	if plan.Cloud != nil && len(placement.OpenStack) > 0 && placement.OpenStack[0].Name != p.Node {
		plan.Owner = placement.OpenStack[0].Address
	}
	plan.Address, err = p.advertisedAddress(c)
	return plan, err
}

// StopAll stops the units of a part.
func (p *Part) StopAll(ctx context.Context, all Layout) error {
	for _, u := range slices.Backward(all.Units()) {
		if err := p.Machine.StopUnit(ctx, u.Name); err != nil {
			return err
		}
	}
	return nil
}

// UninstallSteps returns the step that uninstalls a part. It keeps keys and state, in case the host runs the part
// again.
func (p *Part) UninstallSteps(all Layout) []component.Step {
	isUninstalled := func(context.Context) error {
		for _, u := range all.Units() {
			if _, err := os.Stat(filepath.Join("/", p.Root, UnitDir, u.Name)); err == nil {
				return fmt.Errorf("not removed yet: %s", u.Name)
			}
		}
		return nil
	}
	uninstall := func(ctx context.Context) error {
		if err := p.StopAll(ctx, all); err != nil {
			return err
		}
		for _, f := range all.Files() {
			if err := os.RemoveAll(filepath.Join("/", p.Root, f.Path)); err != nil {
				return fmt.Errorf("cannot uninstall OpenStack: %w", err)
			}
		}
		return nil
	}
	return []component.Step{{Name: "uninstall", Check: isUninstalled, Apply: uninstall, Limit: 2 * time.Minute}}
}

// ForgetResponses discards the cached responses of the services, because their data has changed.
func (p *Part) ForgetResponses() {
	p.Sessions.Forget()
	p.Throttle.Reset()
}
