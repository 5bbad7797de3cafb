package openstack

import (
	"bytes"
	"context"
	"crypto/tls"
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
	"roost/appliance/spec"
	"roost/images"
)

// Machine is what OpenStack needs from the host; linux.Machine implements it.
type Machine interface {
	component.Machine
	RunUnit(ctx context.Context, unit string) error // one that runs to its end; waits for it
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
	Memory() (int64, error) // bytes
	Space() (int64, error)  // of the state partition, bytes
	GoingDown(ctx context.Context) (bool, error)
}

// Host is where a part of OpenStack is brought up.
type Host struct {
	Root        string // of the machine; / on one
	Machine     Machine
	Keys        component.Files // of a directory of the part's own
	Join        func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	Ceph        func(context.Context, api.CredentialRequest) (*api.Credentials, error) // as Join, of the site's Ceph
	Image       []images.Component                                                     // of the running release
	Node        string                                                                 // name of this host
	Controllers []string                                                               // of the site, by URL
	// bytes of the host's memory that Ceph needs here; nil: none
	Storage func(c *spec.Config, memory int64) int64
	Now     func() time.Time
	// how services are reached; nil outside of tests
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	mu    sync.Mutex      // guards the fields below
	held  map[string]held // answers of throttled steps, by name
	cloud *cloud

	answered map[string]time.Time // when the API of a project last did

	naming component.Naming
}

// reached returns the address at which others reach this host.
func (h *Host) reached(c *spec.Config) (string, error) {
	address, err := component.Address(c, h.Machine, component.Controllers(h.Controllers)...)
	if err != nil {
		return "", err
	}
	return address.String(), nil
}

// leaves returns the step that uninstalls a part. Keys and state are kept, in case the host runs it again.
func (h *Host) leaves(all layout, more ...string) []component.Step {
	gone := func(context.Context) error {
		for _, u := range all.units() {
			if _, err := os.Stat(filepath.Join("/", h.Root, unitDir, u.name)); err == nil {
				return fmt.Errorf("not removed yet: %s", u.name)
			}
		}
		return nil
	}
	leave := func(ctx context.Context) error {
		for _, u := range slices.Backward(all.units()) {
			if err := h.Machine.StopUnit(ctx, u.name); err != nil {
				return err
			}
		}
		for _, f := range all.files() {
			more = append(more, f.Path)
		}
		for _, path := range more {
			if err := os.RemoveAll(filepath.Join("/", h.Root, path)); err != nil {
				return fmt.Errorf("cannot uninstall OpenStack: %w", err)
			}
		}
		return nil
	}
	return []component.Step{{Name: "uninstall", Check: gone, Apply: leave, Limit: 2 * time.Minute}}
}

// part has the checks and actions of one part of OpenStack on a host.
type part struct {
	*Host
	plan
	has           layout
	user, project string // its identity in keystone
}

// layout lists the services and files of a part.
type layout interface {
	units() []service
	files() []component.File
}

func (b *part) at(name string) string { return filepath.Join("/", b.Root, name) }

func (b *part) read(name string) []byte {
	content, err := b.Keys.Read(name)
	if err != nil {
		return nil // like a file that does not exist
	}
	return content
}

const secretsFile = "secrets.json"

// readSecrets adds the stored secrets to the plan. It fails if one of those named is missing.
func (b *part) readSecrets(names []string) error {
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

// kept is a file in the directory of keys.
type kept struct {
	name string
	text []byte
}

// keep writes what the site issued. It leaves unchanged files alone, because newer ones would restart services.
func (b *part) keep(material *api.Credentials, more ...kept) error {
	secrets, err := json.Marshal(material.Secrets)
	if err != nil {
		return fmt.Errorf("cannot store secrets: %w", err)
	}
	for _, f := range append([]kept{{secretsFile, secrets}, {"ca.crt", []byte(material.Authorities["site"])}},
		more...) {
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
func (b *part) all() ([]component.File, error) {
	return append(b.has.files(), component.File{Path: caFile, Mode: 0o644, Text: string(b.read("ca.crt"))}), nil
}

// start is the step that starts a service. One that systemd is about to start again did not start well, and does not
// count.
func (b *part) start(name string) component.Step {
	i := slices.IndexFunc(b.has.units(), func(u service) bool { return u.name == name })
	step := component.Start(b.Machine, b.Root, b.has.units()[i].unit(), "active")
	step.Name, step.Limit = strings.Replace(step.Name, "openstack-", "", 1), 3*time.Minute
	return step
}

// answers returns a check that a project's API answers at its public address, without a token.
func (b *part) answers(x project) func(context.Context) error {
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
		answer, err := transport.RoundTrip(request)
		if err != nil {
			return fmt.Errorf("%s does not answer: %w", x.name, err)
		}
		defer answer.Body.Close()
		if _, err := io.Copy(io.Discard, answer.Body); err != nil {
			return fmt.Errorf("%s closed the connection: %w", x.name, err)
		}
		if answer.StatusCode >= 500 {
			return fmt.Errorf("%s answers %s", x.name, answer.Status)
		}
		b.heard(x.name)
		return nil
	}
}

// transport returns a transport to the public addresses of the services.
func (b *part) transport() (*http.Transport, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(b.read("ca.crt")) {
		return nil, errors.New("cannot reach OpenStack: the certificate of the site's authority is missing")
	}
	return &http.Transport{
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}, DialContext: b.Dial,
		IdleConnTimeout: 30 * time.Second, TLSHandshakeTimeout: 10 * time.Second,
	}, nil
}

// held records when a step of a plan held last.
type held struct {
	plan string
	at   time.Time
}

// throttled wraps a step whose check is expensive for the services: after it held, it is not repeated for a minute. A
// check fails after a minute without an answer.
func (b *part) throttled(step component.Step) component.Step {
	desired, err := json.Marshal(b.spec)
	if err != nil {
		return component.Impossible(step.Name, err)
	}
	key, holds := b.address+" "+string(desired), step.Check
	step.Check = func(ctx context.Context) error {
		b.mu.Lock()
		last := b.held[step.Name]
		recent := last.plan == key && b.Now().Before(last.at.Add(time.Minute))
		b.mu.Unlock()
		if recent {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		err := holds(ctx)
		b.mu.Lock()
		defer b.mu.Unlock()
		if err == nil {
			if b.held == nil {
				b.held = map[string]held{}
			}
			b.held[step.Name] = held{key, b.Now()}
		} else {
			delete(b.held, step.Name)
		}
		return err
	}
	return step
}
