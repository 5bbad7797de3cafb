package openstack

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/session"
	"roost/appliance/spec"
	"roost/images"
)

// controllerPart is the component of the release that has the control plane.
const controllerPart = "openstack-controller"

// Machine is the host interface that OpenStack needs; linux.Machine implements it.
type Machine interface {
	component.Machine
	RunUnit(ctx context.Context, unit string) error // runs a oneshot unit and waits for it
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
	Memory() (int64, error) // bytes
	Space() (int64, error)  // size of the state partition, bytes
	ShuttingDown(ctx context.Context) (bool, error)
}

// Host has the state that [Controller] and [Compute] have in common.
type Host struct {
	Root    string // root directory; / outside of tests
	Machine Machine
	Keys    component.Files // this part's own key directory
	Join    func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	// like Join, for the site's Ceph
	Ceph        func(context.Context, api.CredentialRequest) (*api.Credentials, error)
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
	// inspect replaces the queries of the message broker; nil outside of tests.
	inspect func(queues []string) ([]backlog, error)

	throttle component.Throttle // results of the checks that are expensive for the services
	sessions session.Cache

	mu        sync.Mutex           // guards responded
	responded map[string]time.Time // time of the last response of each API
}

// advertisedAddress returns the address at which others reach this host.
func (h *Host) advertisedAddress(c *spec.Config) (string, error) {
	address, err := component.Address(c, h.Machine, component.Controllers(h.Controllers)...)
	if err != nil {
		return "", err
	}
	return address.String(), nil
}

func (h *Host) currentPlacement() *api.Placement {
	if h.Placement == nil {
		return &api.Placement{}
	}
	return h.Placement()
}

// hasPart reports whether the running release has a component.
func (h *Host) hasPart(name string) bool {
	return slices.ContainsFunc(h.Image, func(part images.Component) bool { return part.Name == name })
}

// newPlan returns a plan without secrets.
func (h *Host) newPlan(c *spec.Config) (p plan, err error) {
	placement := h.currentPlacement()
	p = plan{spec: c.OpenStack.Defaults(), node: h.Node, dns: c.DNS, mtus: mtusOf(c), cloud: placement.Cloud}
	p.accounts = placement.Accounts
	p.generation = placement.Secrets.Generation(Name, api.SecretsSwitching)
	p.cephGeneration = component.CephGeneration(placement.Secrets)
	if p.cloud != nil && len(placement.OpenStack) > 0 && placement.OpenStack[0].Name != h.Node {
		p.owner = placement.OpenStack[0].Address
	}
	p.address, err = h.advertisedAddress(c)
	return p, err
}

// stopAll stops the units of a part.
func (h *Host) stopAll(ctx context.Context, all layout) error {
	for _, u := range slices.Backward(all.units()) {
		if err := h.Machine.StopUnit(ctx, u.name); err != nil {
			return err
		}
	}
	return nil
}

// uninstallSteps returns the step that uninstalls a part. It keeps keys and state, in case the host runs the part
// again.
func (h *Host) uninstallSteps(all layout) []component.Step {
	isUninstalled := func(context.Context) error {
		for _, u := range all.units() {
			if _, err := os.Stat(filepath.Join("/", h.Root, unitDir, u.name)); err == nil {
				return fmt.Errorf("not removed yet: %s", u.name)
			}
		}
		return nil
	}
	uninstall := func(ctx context.Context) error {
		if err := h.stopAll(ctx, all); err != nil {
			return err
		}
		for _, f := range all.files() {
			if err := os.RemoveAll(filepath.Join("/", h.Root, f.Path)); err != nil {
				return fmt.Errorf("cannot uninstall OpenStack: %w", err)
			}
		}
		return nil
	}
	return []component.Step{{Name: "uninstall", Check: isUninstalled, Apply: uninstall, Limit: 2 * time.Minute}}
}

// reconciler implements the steps that the controller and compute parts have in common.
type reconciler struct {
	*Host
	plan
	deployment    layout
	deployed      func() []service // its units, rendered once
	user, project string           // its identity in keystone
}

// layout lists the services and files of a part.
type layout interface {
	units() []service
	files() []component.File
}

func (b *reconciler) deploy(l layout) {
	b.deployment, b.deployed = l, sync.OnceValue(l.units)
}

func (b *reconciler) at(name string) string { return filepath.Join("/", b.Root, name) }

func (b *reconciler) read(name string) []byte {
	content, err := b.Keys.Read(name)
	if err != nil {
		return nil // treated as missing
	}
	return content
}

const secretsFile = "secrets.json"

// readSecrets adds the stored secrets to the plan. It fails if one of those named is missing.
func (b *reconciler) readSecrets(names []string) error {
	all := map[string][]byte{}
	if err := json.Unmarshal(b.read(secretsFile), &all); err != nil {
		return errors.New("the site has not issued secrets of OpenStack to this host yet")
	}
	b.secrets = map[string]string{}
	for name, secret := range all {
		b.secrets[name] = string(secret)
	}
	for _, name := range names {
		if b.secrets[name] == "" {
			return fmt.Errorf("the site has not issued secret %s of OpenStack to this host yet", name)
		}
	}
	return nil
}

// storedFile is a file in the key directory.
type storedFile struct {
	name string
	text []byte
}

// storeCredentials writes the issued credentials.
func (b *reconciler) storeCredentials(material *api.Credentials, more ...storedFile) error {
	secrets, err := json.Marshal(material.Secrets)
	if err != nil {
		return fmt.Errorf("cannot store secrets: %w", err)
	}
	return b.store(append([]storedFile{{secretsFile, secrets}, {"ca.crt", []byte(material.Authorities["site"])}},
		more...)...)
}

// store writes files of the key directory. It skips unchanged ones, because newer files would restart services.
func (b *reconciler) store(files ...storedFile) error {
	for _, f := range files {
		if bytes.Equal(b.read(f.name), f.text) {
			continue
		}
		if err := b.Keys.Write(f.name, f.text); err != nil {
			return err
		}
	}
	return nil
}

// all returns the files of the plan and the site's root certificate.
func (b *reconciler) all() ([]component.File, error) {
	return append(b.deployment.files(), component.File{Path: caFile, Mode: 0o644, Text: string(b.read("ca.crt"))}), nil
}

// start returns the step that starts a service. A unit that waits for an automatic restart does not count as started.
func (b *reconciler) start(name string) component.Step {
	i := slices.IndexFunc(b.deployed(), func(u service) bool { return u.name == name })
	step := component.Start(b.Machine, b.Root, b.deployed()[i].unit(), "active")
	step.Name, step.Limit = strings.Replace(step.Name, "openstack-", "", 1), 3*time.Minute
	return step
}

// stop returns the step that stops an optional service, and removes its files and then its unit.
func (b *reconciler) stop(name string, files ...component.File) component.Step {
	files = append(files, component.File{Path: unitDir + "/" + name})
	return component.Step{
		Name: "stop " + strings.TrimSuffix(strings.TrimPrefix(name, "openstack-"), ".service"),
		Check: func(context.Context) error {
			for _, f := range files {
				if _, err := os.Stat(b.at(f.Path)); err == nil {
					return fmt.Errorf("not removed yet: /%s", f.Path)
				}
			}
			return nil
		},
		Apply: func(ctx context.Context) error {
			err := b.Machine.StopUnit(ctx, name)
			for _, f := range files {
				err = errors.Join(err, os.RemoveAll(b.at(f.Path)))
			}
			return err
		},
	}
}

// startIf returns the step that starts or stops an optional service.
func (b *reconciler) startIf(wanted bool, name string, files ...component.File) component.Step {
	if wanted {
		return b.start(name)
	}
	return b.stop(name, files...)
}

// probeAPI returns a check that a project's API responds at its public address, without a token.
func (b *reconciler) probeAPI(x project) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		transport, err := b.transport()
		if err != nil {
			return err
		}
		defer transport.CloseIdleConnections()
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, b.url(x.port, x.health), nil)
		if err != nil {
			return fmt.Errorf("cannot query %s: %w", x.name, err)
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return fmt.Errorf("%s is not responding: %w", x.name, err)
		}
		defer response.Body.Close()
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			return fmt.Errorf("%s closed the connection: %w", x.name, err)
		}
		if response.StatusCode >= 500 {
			return fmt.Errorf("%s returned %s", x.name, response.Status)
		}
		b.recordResponse(x.name)
		return nil
	}
}

// transport returns a transport to the public addresses of the services.
func (b *reconciler) transport() (*http.Transport, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(b.read("ca.crt")) {
		return nil, errors.New("cannot reach OpenStack: the site's CA certificate is missing")
	}
	return session.NewTransport(roots, b.Dial), nil
}

// forgetResponses discards the cached responses of the services, because their data has changed.
func (h *Host) forgetResponses() {
	h.sessions.Forget()
	h.throttle.Reset()
}

// throttled wraps a step whose check is expensive for the services: after a success, the check is skipped for a
// minute. A check times out after a minute.
func (b *reconciler) throttled(step component.Step) component.Step {
	desired, err := json.Marshal([]any{b.spec, b.accounts, b.generation, b.cephGeneration})
	if err != nil {
		return component.Impossible(step.Name, err)
	}
	key, check := b.address+" "+b.endpoint()+" "+string(desired), step.Check
	step.Check = func(ctx context.Context) error {
		return b.throttle.Check(step.Name, key, b.Now, func() error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return check(ctx)
		})
	}
	return step
}
