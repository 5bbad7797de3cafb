// Package sessiontest makes sessions for fakes of OpenStack's APIs, without a login.
package sessiontest

import (
	"net/http"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/tokens"

	"roost/appliance/component/openstack/session"
)

// At returns a session whose APIs are all at one URL. Its project has the given ID.
func At(url, project string) *session.Session {
	var token tokens.CreateResult
	token.Body = map[string]any{"token": map[string]any{"project": map[string]any{"id": project}}}
	provider := &gophercloud.ProviderClient{}
	_ = provider.SetTokenAndAuthResult(token) // it fails only for the result of a failed request
	return &session.Session{Provider: provider, Endpoint: func(string) string { return url + "/" }}
}

// Through returns a session without a project that sends all requests to a transport. Its APIs have their usual ports
// and paths.
func Through(transport http.RoundTripper) *session.Session {
	provider := &gophercloud.ProviderClient{HTTPClient: http.Client{Transport: transport}}
	return &session.Session{Provider: provider, Endpoint: session.EndpointsAt("10.0.0.2")}
}
