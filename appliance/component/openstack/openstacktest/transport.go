package openstacktest

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/session/sessiontest"
)

// CannedAPIs responds to GET requests by their path, and records the others.
type CannedAPIs struct {
	Bodies  map[string]string
	Changes []string
}

func (a *CannedAPIs) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.Method != http.MethodGet {
		change := r.Method + " " + r.URL.Path
		if r.Body != nil {
			body, _ := io.ReadAll(r.Body) // it is in memory
			change += " " + string(body)
		}
		a.Changes = append(a.Changes, change)
		if r.Method != http.MethodPut && r.URL.Port() != "8776" {
			w.WriteHeader(http.StatusNoContent)
			return w.Result(), nil
		}
	}
	_, err := w.WriteString(a.Bodies[r.URL.Path])
	return w.Result(), err
}

// ServeCloud serves requests to any of OpenStack's services, and returns a session with them.
func ServeCloud(t *testing.T, handler http.HandlerFunc) *session.Session {
	t.Helper()
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	client := server.Client()
	transport := client.Transport.(*http.Transport).Clone()
	transport.TLSClientConfig.ServerName = "example.com"
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, server.Listener.Addr().String())
	}
	return sessiontest.Through(transport)
}
