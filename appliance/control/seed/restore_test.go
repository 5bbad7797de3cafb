package seed

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/trust"
)

// TestRestoreProbesEveryController has the first controller lost, while others run and answer only with errors.
func TestRestoreProbesEveryController(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	newRoot := func() *trust.Authority {
		key, err := certificate.NewKey()
		check(err)
		root, err := trust.NewRoot("lab", key, time.Now())
		check(err)
		return root
	}
	serve := func(root *trust.Authority) *httptest.Server {
		cert, err := root.Server(nil, time.Now().AddDate(10, 0, 0)) // by a wrong clock
		check(err)
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusTooManyRequests)
		}))
		s.TLS = &tls.Config{Certificates: []tls.Certificate{*cert}}
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		s.StartTLS()
		t.Cleanup(s.Close)
		return s
	}
	root := newRoot()
	// A stranger has the first one's address.
	stranger := serve(newRoot())
	second := serve(root)
	joined := serve(root)
	seed := serve(root) // has that of another lost one
	self := seed.Listener.Addr().String()
	site := &trust.SiteFile{Name: "lab", Controller: stranger.URL, Root: root.RootPEM()}
	file, err := os.Create(filepath.Join(t.TempDir(), "lab.backup"))
	check(err)
	manifest := &backup.Manifest{Site: "lab", Controllers: []string{stranger.URL, second.URL, seed.URL}}
	check(backup.Write(file, manifest, root, nil, func(io.Writer, *backup.Manifest) error { return nil }))
	check(file.Close())
	config := &Config{Site: site, Restore: file.Name(), Address: self, Controllers: []string{joined.URL}}
	for _, running := range []*httptest.Server{second, joined} {
		err := config.checkSiteDown(t.Context())
		if err == nil || !strings.Contains(err.Error(), running.URL) {
			t.Errorf("while %s runs: %v", running.URL, err)
		}
		running.Close()
	}
	check(config.checkSiteDown(t.Context()))
}
