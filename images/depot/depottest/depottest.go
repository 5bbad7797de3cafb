// Package depottest puts small releases into depots for tests.
package depottest

import (
	"context"
	"crypto/ecdsa"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/images"
	"roost/images/depot"
	"roost/images/release/releasetest"
)

// SBOM and Provenance are attached to every release that this package creates.
const (
	SBOM       = `{"spdxVersion":"SPDX-2.3"}`
	Provenance = `{"_type":"https://in-toto.io/Statement/v1"}`
)

// Publication returns the publication for r, whose parts must come from imagestest. A nil key leaves it unsigned.
func Publication(t testing.TB, r *images.Release, key *ecdsa.PrivateKey) depot.Publication {
	t.Helper()
	p := depot.Publication{
		Document:    r,
		Parts:       map[images.Kind]string{},
		Attachments: map[string][]byte{images.MediaTypeSBOM: []byte(SBOM), images.MediaTypeInToto: []byte(Provenance)},
	}
	if key != nil {
		p.Signer = key
	}
	dir := t.TempDir()
	for _, kind := range images.Kinds() {
		p.Parts[kind] = filepath.Join(dir, string(kind))
		if err := os.WriteFile(p.Parts[kind], releasetest.Blob(t, r, kind), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// Publish publishes r, signed with key, to the depot at ref, and returns the stored release.
func Publish(t testing.TB, ref string, r *images.Release, key *ecdsa.PrivateKey) *depot.Release {
	t.Helper()
	d := Open(t, ref)
	published, err := d.Publish(context.Background(), Publication(t, r, key))
	if err != nil {
		t.Fatal(err)
	}
	return published
}

// Open opens the depot at ref for the duration of the test. It creates a missing layout.
func Open(t testing.TB, ref string) *depot.Depot {
	t.Helper()
	d, err := depot.Open(context.Background(), ref, depot.Options{Create: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// Locked starts an empty, password-protected registry for the duration of the test, and stores the password as docker
// login would. It returns the registry's host.
func Locked(t *testing.T) (host string) {
	t.Helper()
	registry, err := depot.NewRegistry(filepath.Join(t.TempDir(), "registry"),
		depot.RegistryConfig{Allow: func(*http.Request, bool, string) error { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ann" || password != "secret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		registry.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	host = strings.TrimPrefix(server.URL, "http://")
	dir := t.TempDir()
	login := fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, host, base64.StdEncoding.EncodeToString([]byte("ann:secret")))
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(login), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("DOCKER_CONFIG", dir)
	return host
}
