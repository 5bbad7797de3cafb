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
func (h *Part) recordResponse(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.responded == nil {
		h.responded = map[string]time.Time{}
	}
	h.responded[name] = h.Now()
}

func (h *Part) RespondedRecently(name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	since := h.Now().Sub(h.responded[name])
	return since >= 0 && since < responseTTL
}

// HasFile reports whether a file exists on the running machine.
func (h *Part) HasFile(name string) bool {
	_, err := os.Stat(filepath.Join("/", h.Root, name))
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

// Part has the state that [controlplane.Agent] and [hypervisor.Agent] have in common.
type Part struct {
	Root    string // root directory; / outside of tests
	Machine Machine
	Keys    component.Files // this part's own key directory
	Join    func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	// like Join, for the site's Ceph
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
func (h *Part) advertisedAddress(c *spec.Config) (string, error) {
	address, err := component.Address(c, h.Machine, component.Controllers(h.Controllers)...)
	if err != nil {
		return "", err
	}
	return address.String(), nil
}

func (h *Part) CurrentPlacement() *api.Placement {
	if h.Placement == nil {
		return &api.Placement{}
	}
	return h.Placement()
}

// HasPart reports whether the running release has a component.
func (h *Part) HasPart(name string) bool {
	return slices.ContainsFunc(h.Image, func(part images.Component) bool { return part.Name == name })
}

// NewPlan returns a plan without secrets.
func (h *Part) NewPlan(c *spec.Config) (p Plan, err error) {
	placement := h.CurrentPlacement()
	p = Plan{Spec: c.OpenStack.Defaults(), NodeName: h.Node, DNS: c.DNS, MTUs: MTUsOf(c), Cloud: placement.Cloud}
	p.Accounts = placement.Accounts
	p.Generation = placement.Secrets.Generation(openstack.Name, api.SecretsSwitching)
	p.CephGeneration = component.CephGeneration(placement.Secrets)
	if p.Cloud != nil && len(placement.OpenStack) > 0 && placement.OpenStack[0].Name != h.Node {
		p.Owner = placement.OpenStack[0].Address
	}
	p.Address, err = h.advertisedAddress(c)
	return p, err
}

// StopAll stops the units of a part.
func (h *Part) StopAll(ctx context.Context, all Layout) error {
	for _, u := range slices.Backward(all.Units()) {
		if err := h.Machine.StopUnit(ctx, u.Name); err != nil {
			return err
		}
	}
	return nil
}

// UninstallSteps returns the step that uninstalls a part. It keeps keys and state, in case the host runs the part
// again.
func (h *Part) UninstallSteps(all Layout) []component.Step {
	isUninstalled := func(context.Context) error {
		for _, u := range all.Units() {
			if _, err := os.Stat(filepath.Join("/", h.Root, UnitDir, u.Name)); err == nil {
				return fmt.Errorf("not removed yet: %s", u.Name)
			}
		}
		return nil
	}
	uninstall := func(ctx context.Context) error {
		if err := h.StopAll(ctx, all); err != nil {
			return err
		}
		for _, f := range all.Files() {
			if err := os.RemoveAll(filepath.Join("/", h.Root, f.Path)); err != nil {
				return fmt.Errorf("cannot uninstall OpenStack: %w", err)
			}
		}
		return nil
	}
	return []component.Step{{Name: "uninstall", Check: isUninstalled, Apply: uninstall, Limit: 2 * time.Minute}}
}

// ForgetResponses discards the cached responses of the services, because their data has changed.
func (h *Part) ForgetResponses() {
	h.Sessions.Forget()
	h.Throttle.Reset()
}
