package openstack

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/session"
)

// Sessions signs the site's control plane in to OpenStack, from any controller, and keeps the token.
type Sessions struct {
	Secrets func(context.Context) (component.Secrets, *api.Accounts, error)
	Signer  component.Signer

	cache session.Cache
}

// SignIn returns a session of roostd's own user with the APIs at an address. The site's API checks the roles of
// operators, and audits their changes.
func (s *Sessions) SignIn(ctx context.Context, address string) (*session.Session, error) {
	secrets, accounts, err := s.Secrets(ctx)
	if err != nil {
		return nil, err
	}
	stored := map[string]string{}
	for name, secret := range secrets {
		stored[name] = string(secret)
	}
	login := session.Login{Address: address, User: AdministratorOf(accounts), Project: "admin"}
	login.Password = PasswordOf(stored, login.User)
	root := s.Signer.RootPEM()
	signed, err := s.cache.Get(address+login.Password+root, func() (*session.Session, error) {
		return session.Open(ctx, siteTransport(root), login)
	})
	if err != nil {
		return nil, err
	}
	if signed.Project() == "" {
		return nil, errors.New("cannot log in to OpenStack: the token has no project")
	}
	return signed, nil
}

// siteTransport returns a transport that trusts the site's root certificate, which is in PEM.
func siteTransport(root string) *http.Transport {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(root)) // otherwise the handshake fails
	return session.NewTransport(roots, (&net.Dialer{Timeout: 10 * time.Second}).DialContext)
}
