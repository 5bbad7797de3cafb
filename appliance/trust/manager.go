package trust

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
)

// Manager manages the site's operators and sessions, and renews the certificates of operators and hosts.
type Manager struct {
	store     *store.Store
	authority *Authority
}

// New returns a manager of the site in s that signs with authority.
func New(s *store.Store, authority *Authority) *Manager {
	return &Manager{store: s, authority: authority}
}

// Renew signs a new certificate for a host's existing key.
func (m *Manager) Renew(ctx context.Context, host string, request string) (chain string, err error) {
	public, err := certificate.RequestedKey(request)
	if err != nil {
		return "", api.Invalid.Errorf("cannot renew certificate: %v", err)
	}
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		h := store.Hosts().Get(tx, host)
		if h == nil || h.Fingerprint != Fingerprint(public) {
			return api.Denied.Errorf("cannot renew certificate: the request is for another key than the host's")
		}
		chain, err = m.authority.Node(public, h.ID, h.Personality, tx.Now())
		if err != nil {
			return err
		}
		tx.Audit(store.Actor{Name: "host/" + host}, "renew certificate", "host/"+host, "")
		return nil
	})
	return chain, err
}
