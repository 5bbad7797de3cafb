package client

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"roost/appliance/tunnel"
)

// TestTunnelFindsActiveController starts at a controller that is off. The next one refers to the active one.
func TestTunnelFindsActiveController(t *testing.T) {
	a := newAuthority(t)
	certificates := a.serve(ServerName, true, http.HandlerFunc(site)).TLS.Certificates
	serve := func(handler http.HandlerFunc) *httptest.Server {
		server := httptest.NewUnstartedServer(handler)
		server.TLS = &tls.Config{Certificates: certificates}
		server.EnableHTTP2 = true
		server.StartTLS()
		t.Cleanup(server.Close)
		return server
	}
	active := serve(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.URL.RequestURI()+" ")
		http.NewResponseController(w).Flush()
		io.CopyN(w, r.Body, 5)
	})
	standby := serve(refer(active.URL))
	tunnels := newClient(t, a, a.gone(), standby.URL).Tunnels()
	defer tunnels.Close()
	stream, err := tunnels.Open(t.Context(), tunnel.Target{Kind: tunnel.VM, Name: "a/b", Port: 22})
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if _, err := io.WriteString(stream, "hello"); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(stream); err != nil || string(got) != "/v1/vms/a%2Fb/tunnel?port=22 hello" {
		t.Errorf("got %q, %v", got, err)
	}
}
