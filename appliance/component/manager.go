// Package component brings up the components of a host and issues the credentials that they need.
//
// On a host, [Agent] runs the steps of each [Component] in order: each checks a condition on the machine and
// establishes it if necessary. systemd runs the processes ([Unit]). On a controller, [Manager] makes the secrets of
// each component once per site, keeps them in the store, and issues credentials to hosts and operators: certificates
// over their own keys, and shared secrets. What is specific to a component is behind [Authority].
//
// While a component runs, its checks ([Checked]) find what is wrong with it and with what people run on it, and settle
// that as alarms. They never hold up its steps. Its silence is an alarm of its own, and clears no other. Checks pause
// during a start or restart that the agent makes itself, until the component is ready or a step exceeds its limit.
//
// Before a planned restart, [Agent.AskStop] asks every [Stoppable] component what will stop, what will be lost, and
// what is worth waiting for. The caller decides how long to wait; a component cannot prevent a restart.
//
// Promises: a bring-up resumes after a crash or a power cut; it relies only on checks, so the same steps also repair
// what breaks later; the host's state names the current step, or the failed one and the reason; secrets are never
// replaced, and never appear in arguments, logs, images or the audit record.
//
// Rejected: a journal of completed steps (it can contradict the machine); a graph of dependencies between components
// (a step that waits for a condition does the same and cannot be outdated); one loop for all components (a dead disk
// would block unrelated ones); supervising processes (systemd does).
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

// Secrets are the keys, passwords and authorities of one component, by name. A site has one set of them.
type Secrets map[string][]byte

// Requester is the host or the operator that requests credentials. Either Host or Operator is set.
type Requester struct {
	Host     *api.Host
	Config   *spec.Config // of the host; for an operator that of a controller
	Operator string
	Role     string // of the operator: admin, operator or reader
	Site     *api.Site

	Foreign map[netip.Addr]bool // addresses of others, which the host must not claim
}

// Authority makes the secrets of one component and decides who gets which credentials. Its methods do no I/O.
type Authority interface {
	// Name returns the name of the component.
	Name() string
	// EnsureSecrets adds missing secrets and reports whether it added any.
	EnsureSecrets(secrets Secrets, site *api.Site, now time.Time) (bool, error)
	// Issue returns what a requester needs; its error is of kind denied if they have no right to it.
	Issue(secrets Secrets, by Requester, join *api.CredentialRequest, now time.Time) (*api.Credentials, error)
}

// Config of a manager. Store is needed.
type Config struct {
	Store       *store.Store
	Authorities []Authority
	Site        func(tx *store.Tx) *spec.Config // with which the site's components run; nil: none do
	Now         func() time.Time                // nil: time.Now
	Log         *slog.Logger
}

// Manager keeps the secrets of the site's components.
type Manager struct{ config Config }

// New makes a manager.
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

func secrets() store.Table[Secrets] { return store.PerHost[Secrets]("secret") }

// Secrets returns the secrets of a component. It makes missing ones: at the first call, and if a newer release needs
// more.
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
	if err := m.config.Store.View(ctx, ensure); err != nil || !missing { // also where another controller is active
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

func (m *Manager) ensureSecrets(tx *store.Tx, authority Authority) (Secrets, error) {
	site := store.Sites().Get(tx, "site")
	if site == nil {
		return nil, api.NotFound.Errorf("cannot make secrets of %s: the site has no record yet", authority.Name())
	}
	have := Secrets{}
	if stored := secrets().Get(tx, authority.Name()); stored != nil {
		have = *stored
	}
	added, err := authority.EnsureSecrets(have, site, tx.Now())
	if err != nil || !added {
		return have, err
	}
	secrets().PutAs(tx, authority.Name(), &have)
	tx.Audit(store.Actor{Name: "manager/component"}, "make secrets of component", "component/"+authority.Name(), "")
	return have, nil
}
