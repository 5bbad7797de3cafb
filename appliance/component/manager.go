// Package component runs the components of a host and issues their credentials.
//
// On a host, [Agent] runs the steps of each [Component] in order: each step checks a condition on the machine and
// establishes it if necessary. systemd runs the processes ([Unit]). On a controller, [Manager] generates the secrets
// of each component once per site, keeps them in the store, and issues credentials to hosts and operators:
// certificates for their own keys, and shared secrets. [Authority] holds the component-specific part.
//
// While a component runs, its health checks ([Checked]) detect faults in it and in its workloads, and report them as
// alarms. They never block its steps. An unresponsive component raises its own alarm and clears no other. Checks pause
// during a start or restart by the agent, until the component is ready or a step times out.
//
// Before a planned restart, [Agent.AskStop] queries every [Stoppable] component for the services that will stop, the
// data that will be lost, and reasons to wait. The caller decides how long to wait; a component cannot block a
// restart.
//
// Promises: startup resumes after a crash or a power cut; it relies only on checks, so the same steps also repair
// later faults; the host's status names the current step, or the failed step and the reason; only a rotation
// replaces secrets, and they never appear in arguments, logs, images or the audit log.
//
// Rejected: a journal of completed steps (it can contradict the machine); a dependency graph of components (a step
// that waits for a condition does the same and cannot be outdated); one loop for all components (a dead disk would
// block unrelated ones); supervising processes (systemd does).
package component

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Secrets are the keys, passwords and CAs of one component, by name. A site has one set of them.
type Secrets map[string][]byte

// Requester is the host or the operator that requests credentials. Either Host or Operator is set.
type Requester struct {
	Host     *api.Host
	Config   *spec.Config // the host's configuration; for an operator, a controller's
	Operator string
	Role     string       // the operator's role: admin, operator or reader
	Account  *api.Account // the operator's
	Site     *api.Site

	Remaining time.Duration // time until the end date of the operator's access; 0: it has none

	Placement *api.Placement
	Groups    []*api.ServiceGroup // set for a host

	EarlierWitness bool // the host is a witness of release 0.4 or earlier, which always runs the driver for volumes

	Foreign map[netip.Addr]bool // addresses that the host must not claim
}

// Authority generates the secrets of one component and authorizes credential requests. Its methods do no I/O.
type Authority interface {
	// Name returns the name of the component.
	Name() string
	// EnsureSecrets adds missing secrets and reports whether it added any.
	EnsureSecrets(secrets Secrets, site *api.Site, now time.Time) (bool, error)
	// Issue returns a requester's credentials, or an error of kind api.Denied if the requester is not authorized.
	Issue(secrets Secrets, by Requester, join *api.CredentialRequest, now time.Time) (*api.Credentials, error)
}

// Config configures a [Manager]. Store is required.
type Config struct {
	Store       *store.Store
	Authorities []Authority
	Site        func(tx *store.Tx) *spec.Config // returns the site's component configuration; nil: no components
	Now         func() time.Time                // nil: time.Now
	Log         *slog.Logger
}

// Manager stores the secrets of the site's components.
type Manager struct{ config Config }

// New returns a manager.
func New(config Config) *Manager {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if config.Site == nil {
		config.Site = func(*store.Tx) *spec.Config { return &spec.Config{} }
	}
	return &Manager{config: config}
}

func secrets() store.Table[Secrets] { return store.TableOf[Secrets]("secret") }

// HasSecrets reports whether the site has generated the secrets of a component, which it does at the first request.
func HasSecrets(tx *store.Tx, component string) bool { return secrets().Get(tx, component) != nil }

// FirstSecrets returns the secrets that the site has generated for a component before any rotation, or nil.
func FirstSecrets(tx *store.Tx, component string) Secrets {
	if stored := secrets().Get(tx, component); stored != nil {
		return *stored
	}
	return nil
}

// Secrets returns the secrets of a component. It generates missing ones: on the first call, and when a newer release
// needs more.
func (m *Manager) Secrets(ctx context.Context, component string) (have Secrets, err error) {
	authority, err := m.authority(component)
	if err != nil {
		return nil, err
	}
	missing := false
	ensure := func(tx *store.Tx) error {
		have, err = m.ensureSecrets(tx, authority)
		missing = tx.Changed()
		return err
	}
	if err := m.config.Store.View(ctx, ensure); err != nil || !missing { // reads also work on a standby controller
		return have, err
	}
	_, err = m.config.Store.Update(ctx, ensure)
	return have, err
}

func (m *Manager) authority(component string) (Authority, error) {
	for _, a := range m.config.Authorities {
		if a.Name() == component {
			return a, nil
		}
	}
	return nil, api.NotFound.Errorf("cannot find component %q: this release does not have it", component)
}

func ensureGeneration(tx *store.Tx, authority Authority, generation int) (Secrets, error) {
	site := store.Sites().Get(tx, "site")
	if site == nil {
		return nil, api.NotFound.Errorf("cannot generate secrets of %s: the site has no record yet", authority.Name())
	}
	have := Secrets{}
	record := recordName(authority.Name(), generation)
	if stored := secrets().Get(tx, record); stored != nil {
		have = *stored
	}
	added, err := authority.EnsureSecrets(have, site, tx.Now())
	if err != nil || !added {
		return have, err
	}
	secrets().PutAs(tx, record, &have)
	tx.Audit(store.Actor{Name: "manager/component"}, "make secrets of component", "component/"+authority.Name(), "")
	return have, nil
}
