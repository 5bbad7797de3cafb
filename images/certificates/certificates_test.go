package certificates

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestAdd reaches a registry that has an authority of its own and wants to see a certificate, once both are where
// docker and podman look for them.
func TestAdd(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	registry := strings.TrimPrefix(server.URL, "https://")
	reach := func() error {
		transport := http.DefaultTransport.(*http.Transport).Clone()
		defer transport.CloseIdleConnections()
		if err := Add(transport, registry); err != nil {
			return err
		}
		response, err := (&http.Client{Transport: transport}).Get(server.URL)
		if err == nil {
			response.Body.Close()
		}
		return err
	}
	var unknown x509.UnknownAuthorityError
	if err := reach(); !errors.As(err, &unknown) {
		t.Errorf("without certificates: %v", err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for _, file := range []struct {
		name, reaches string
		data          []byte
	}{
		{"ca.crt", "certificate required", certificate},
		{"client.cert", "client.key: no such file", certificate},
		{"client.key", "", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})},
		{"other.crt", "other.crt contains no PEM certificate", []byte("nothing")},
	} {
		path := filepath.Join(os.Getenv("HOME"), ".config/containers/certs.d", registry, file.name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755),
			os.WriteFile(path, file.data, 0o600)); err != nil {
			t.Fatal(err)
		}
		err := reach()
		if (err == nil) != (file.reaches == "") || err != nil && !strings.Contains(err.Error(), file.reaches) {
			t.Errorf("with %s: %v, want %q", file.name, err, file.reaches)
		}
	}
}
