package component

import (
	"context"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

const maxRequests = 32 // certificates per request; a Kubernetes control plane needs about ten

// Join issues credentials of a component to the requesting host.
func (m *Manager) Join(
	ctx context.Context, by store.Actor, component string, request *api.CredentialRequest,
) (*api.Credentials, error) {
	host := strings.TrimPrefix(by.Name, "host/")
	return m.issue(ctx, component, request, by, func(tx *store.Tx) (Requester, error) {
		var out Requester
		if h := store.Hosts().Get(tx, host); h != nil {
			out = HostRequester(tx, h)
		}
		if out.Config == nil {
			return out, api.Gone.Errorf("cannot join %s: host %s is no longer part of this site", component, host)
		}
		out.Foreign = foreignAddresses(tx, out.Host, by.Source)
		return out, nil
	})
}

// Caller is the operator who requests credentials.
type Caller struct {
	Key  images.Digest // fingerprint of their key
	Role string        // their role in this request
}

// Binder is an [Authority] whose credentials work only once a host has bound the operator's account.
type Binder interface {
	// LacksAccount reports whether the hosts have yet to bind an account.
	LacksAccount([]*api.Host, api.Account) bool
}

// bindLimit is how long credentials are held back for a new account. They are valid anyway, so a component that is
// down must not keep them from an operator who wants to repair it.
const bindLimit = 20 * time.Second

// Access issues an operator's personal credentials for a component. For a new account, it returns once they work.
func (m *Manager) Access(
	ctx context.Context, by store.Actor, caller Caller, component string, request *api.CredentialRequest,
) (*api.Credentials, error) {
	var account api.Account
	out, err := m.issue(ctx, component, request, by, func(tx *store.Tx) (Requester, error) {
		out := Requester{Operator: strings.TrimPrefix(by.Name, "operator/"), Role: caller.Role}
		out.Config = m.config.Site(tx)
		o := store.Operator(tx, store.Sites().Get(tx, "site"), caller.Key)
		if o == nil || o.Role != caller.Role { // a browser session may have a lower role
			return out, api.Denied.Errorf("cannot issue credentials of %s: request them with your own key", component)
		}
		if o.Ended {
			return out, api.AccessEnded(by.Name, o.Until, "roost operator add "+o.Name)
		}
		if !o.Until.IsZero() {
			out.Remaining = o.Until.Sub(tx.Now())
		}
		account = o.Account()
		out.Account = &account
		return out, nil
	})
	if err != nil {
		return nil, err
	}
	authority, _ := m.authority(component) // it has issued the credentials
	if binder, ok := authority.(Binder); ok {
		m.awaitAccount(ctx, binder, account)
	}
	return out, nil
}

func (m *Manager) awaitAccount(ctx context.Context, binder Binder, account api.Account) {
	ctx, done := context.WithTimeout(ctx, bindLimit)
	defer done()
	m.config.Store.Follow(ctx, []string{"host"}, 0, bindLimit, func(ctx context.Context) {
		lacks := false
		err := m.config.Store.View(ctx, func(tx *store.Tx) error {
			lacks = binder.LacksAccount(store.Hosts().Scan(tx), account)
			return nil
		})
		if err != nil || !lacks {
			done()
		}
	})
}

func (m *Manager) issue(
	ctx context.Context, component string, request *api.CredentialRequest, by store.Actor,
	identify func(*store.Tx) (Requester, error),
) (*api.Credentials, error) {
	if request.Schema != 1 || len(request.Requests) > maxRequests {
		return nil, api.Invalid.Errorf("cannot issue credentials of %s: the request must have schema 1 and at most %d certificates", component, maxRequests)
	}
	var out *api.Credentials
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		authority, err := m.authority(component)
		if err != nil {
			return err
		}
		requester, err := identify(tx)
		if err != nil {
			return err
		}
		have, err := m.ensureSecrets(tx, authority)
		if err != nil {
			return err
		}
		requester.Site = store.Sites().Get(tx, "site")
		requester.Placement = store.Placement(tx)
		out, err = authority.Issue(have, requester, request, tx.Now())
		if err != nil {
			return err
		}
		names := make([]string, 0, len(request.Requests))
		for name := range request.Requests {
			names = append(names, name)
		}
		slices.Sort(names)
		tx.AuditAccess(by, "issue certificates", "component/"+component, strings.Join(names, " "))
		return nil
	})
	return out, err
}
