package egress

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"roost/appliance/spec"
)

func TestTransport(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	authority := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	open := Guard{Allow: func(netip.Addr) error { return nil }}
	for name, c := range map[string]struct {
		siteAuthority string
		options       Options
		connects      bool
	}{
		"CA of the site":        {authority, Options{Guard: open}, true},
		"CA of the destination": {"", Options{Guard: open, Authority: authority}, true},
		"unknown CA":            {"", Options{Guard: open}, false},
		"this host's address":   {authority, Options{}, false},
	} {
		config := &spec.Config{}
		config.CertificateAuthorities = c.siteAuthority
		policy := &Policy{Root: t.TempDir(), Config: func() (*spec.Config, error) { return config, nil }}
		transport, err := policy.Transport(c.options)
		if err != nil {
			t.Fatal(err)
		}
		response, err := (&http.Client{Transport: transport}).Get(server.URL)
		if err == nil {
			response.Body.Close()
		}
		if (err == nil) != c.connects {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
