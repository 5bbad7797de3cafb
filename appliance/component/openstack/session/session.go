// Package session logs in to a site's OpenStack, and gives the clients of its APIs.
//
// All of Roost's requests to those APIs use a [Session]. It takes the endpoints from the address of the APIs and their
// fixed ports, because the catalog may not have them yet. It renews an expired token and repeats that request; all
// other retries, and the timeouts of requests, are the caller's.
package session

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/tokens"
)

// Session is a user's access to one project.
type Session struct {
	Provider *gophercloud.ProviderClient // holds the token
	// Endpoint returns the URL of an API by its type in the catalog, with a trailing slash.
	Endpoint func(kind string) string

	mu      sync.Mutex // guards the fields below
	token   string     // the one from which project was decoded
	project string
}

// Login identifies a user and a project, both in the default domain.
type Login struct {
	Address  string // address of the APIs
	User     string
	Password string
	Project  string // name of the project
}

// Open logs in. The error wraps gophercloud's, which has the HTTP status.
func Open(ctx context.Context, transport http.RoundTripper, login Login) (*Session, error) {
	keystone := KeystoneURL(login.Address)
	provider, err := openstack.NewClient(keystone)
	if err != nil {
		return nil, fmt.Errorf("cannot reach OpenStack: %w", err)
	}
	provider.HTTPClient.Transport = transport
	provider.UserAgent.Prepend("roost")
	err = openstack.Authenticate(ctx, provider, gophercloud.AuthOptions{
		IdentityEndpoint: keystone, Username: login.User, Password: login.Password, DomainName: "Default",
		Scope: &gophercloud.AuthScope{ProjectName: login.Project, DomainName: "Default"}, AllowReauth: true,
	})
	if err != nil {
		return nil, fmt.Errorf("cannot log in to OpenStack: %w", err)
	}
	return &Session{Provider: provider, Endpoint: EndpointsAt(login.Address)}, nil
}

// NewTransport returns a transport to the APIs that trusts only the given CAs. dial may be nil.
func NewTransport(
	roots *x509.CertPool, dial func(ctx context.Context, network, address string) (net.Conn, error),
) *http.Transport {
	return &http.Transport{
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}, DialContext: dial,
		IdleConnTimeout: 30 * time.Second, TLSHandshakeTimeout: 10 * time.Second,
	}
}

// Service returns a new client of an API, by its type in the catalog. The caller may set its microversion.
func (s *Session) Service(kind string) *gophercloud.ServiceClient {
	return &gophercloud.ServiceClient{ProviderClient: s.Provider, Type: kind, Endpoint: s.Endpoint(kind)}
}

// Project returns the ID of the project of the current token, or "" if that has none. It decodes each token once,
// because a token includes the entire catalog.
func (s *Session) Project() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	result, ok := s.Provider.GetAuthResult().(tokens.CreateResult)
	if !ok {
		return ""
	}
	token, _ := result.ExtractTokenID() // a failed login has none
	if token == "" || token != s.token {
		s.token = token
		s.project = projectOf(result)
	}
	return s.project
}

func projectOf(result tokens.CreateResult) string {
	project, err := result.ExtractProject()
	if err != nil || project == nil {
		return ""
	}
	return project.ID
}

// Close closes the idle connections.
func (s *Session) Close() { s.Provider.HTTPClient.CloseIdleConnections() }
