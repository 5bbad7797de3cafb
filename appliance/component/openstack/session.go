package openstack

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack"

	"roost/appliance/api"
	"roost/appliance/component"
)

// Session is a user's access to the default project.
type Session struct {
	Project string // its ID
	// Service returns the client of an API by its type in the catalog.
	Service func(kind string) *gophercloud.ServiceClient
}

// Sessions signs the site's control plane in to OpenStack, from any controller, and keeps the token.
type Sessions struct {
	Secrets func(context.Context) (component.Secrets, *api.Accounts, error)
	Signer  component.Signer

	mu     sync.Mutex // guards signed
	signed *cloud
}

// SignIn returns a session of roostd's own user with the APIs at an address. The site's API checks the roles of
// operators, and audits their changes.
func (s *Sessions) SignIn(ctx context.Context, address string) (*Session, error) {
	secrets, accounts, err := s.Secrets(ctx)
	if err != nil {
		return nil, err
	}
	p := plan{accounts: accounts, secrets: map[string]string{}}
	for name, secret := range secrets {
		p.secrets[name] = string(secret)
	}
	user, root := p.administrator(), s.Signer.RootPEM()
	password := p.password(user)
	s.mu.Lock()
	c := s.signed
	s.mu.Unlock()
	if key := address + password + root; c == nil || c.key != key {
		c = &cloud{plan: plan{address: address}, key: key}
		if c.provider, err = authenticate(ctx, c.plan.keystone(), root, user, password); err != nil {
			return nil, fmt.Errorf("cannot log in to OpenStack: %w", err)
		}
		s.mu.Lock()
		s.signed = c
		s.mu.Unlock()
	}
	project := projectOf(c.provider)
	if project == "" {
		return nil, errors.New("cannot log in to OpenStack: the token has no project")
	}
	return &Session{Project: project, Service: c.service}, nil
}

func authenticate(ctx context.Context, keystone, root, user, password string) (*gophercloud.ProviderClient, error) {
	provider, err := openstack.NewClient(keystone)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(root)) // otherwise the handshake fails
	provider.HTTPClient.Transport = &http.Transport{
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
		DialContext:     (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		IdleConnTimeout: 30 * time.Second, TLSHandshakeTimeout: 10 * time.Second,
	}
	provider.UserAgent.Prepend("roost")
	return provider, openstack.Authenticate(ctx, provider, gophercloud.AuthOptions{
		IdentityEndpoint: keystone, Username: user, Password: password, DomainName: "Default",
		Scope: &gophercloud.AuthScope{ProjectName: "admin", DomainName: "Default"}, AllowReauth: true,
	})
}
