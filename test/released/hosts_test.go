package released

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/images"
)

// later is when the hosts' certificates are due for renewal.
var later = stored.Add(62 * 24 * time.Hour)

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestHosts runs today's daemon on the state partitions of the first released version's hosts. They take another
// configuration and renew their certificates, and the site refuses a rollback to their images.
func TestHosts(t *testing.T) {
	dir := unpack(t)
	began := time.Now()
	now := func() time.Time { return later.Add(time.Since(began)) }
	retireOne(t, filepath.Join(dir, "controller", "control"))
	site := serveAt(t, dir, now)
	controller := openDaemon(t, filepath.Join(dir, "controller"), now)
	worker := openDaemon(t, filepath.Join(dir, "worker"), now)
	hosts := []*daemon{controller, worker}
	for _, h := range hosts {
		hardware, err := site.Inventory(t.Context(), h.identity.Assignment.Name)
		if err != nil {
			t.Fatal(err)
		}
		h.start(t, site.URL(), hardware)
	}
	want, err := site.SiteConfig(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	want.DNS = []string{"10.77.0.53"}
	want.NTP = []string{"10.77.0.1"}
	want.Kubernetes = &spec.Kubernetes{Registries: []spec.Registry{{Name: "registry.example", PlainHTTP: true}}}
	if _, err := site.ConfigureSite(t.Context(), want); err != nil {
		t.Fatal(err)
	}
	for _, h := range hosts {
		h.await(t, "cannot use the site's configuration", func(r *api.Report) bool {
			c, err := config.Committed(h.state.Read)
			return err == nil && slices.Equal(c.NTP, want.NTP) && r.Config == c.Revision
		})
		h.await(t, "has no new certificate", func(*api.Report) bool {
			own, err := h.identity.Certificate()
			return err == nil && own.Leaf.NotAfter.After(later.Add(30*24*time.Hour))
		})
	}
	_, err = site.Rollback(t.Context(), "worker-0", false)
	if !strings.Contains(fmt.Sprint(err), images.ErrUnsupportedRelease.Error()) {
		t.Errorf("a rollback to an image of release 0.1: %v", err)
	}
	controller.stop()
	worker.stop()
}
