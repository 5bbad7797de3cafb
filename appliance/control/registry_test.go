package control

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/linux/proxy"
	"roost/appliance/linux/vip"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/test/scenario"
)

// TestRegistryAlarms pushes an image, loses its blobs, and pushes a layer that exceeds the quota.
func TestRegistryAlarms(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	c := only(t, log)
	defer c.Close()
	config := &spec.Config{}
	config.Kubernetes = &spec.Kubernetes{SiteRegistry: &spec.SiteRegistry{Quota: "1MiB"}}
	if _, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Configs().PutAs(tx, "a", config)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	send := func(method, path, body string, want int) {
		t.Helper()
		w := httptest.NewRecorder()
		r := httptest.NewRequest(method, "/v2/a.example/web/"+path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
		c.images.ServePush(w, r, store.Actor{})
		if w.Code != want {
			t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
		}
	}
	digest := string(images.DigestOf([]byte("{}")))
	send("POST", "blobs/uploads/?digest="+digest, "{}", http.StatusCreated)
	send("PUT", "manifests/1", `{"config": {"size": 2, "digest": "`+digest+`"}}`, http.StatusCreated)
	send("POST", "blobs/uploads/?digest="+digest, strings.Repeat("x", 2<<20), http.StatusForbidden)
	if err := os.RemoveAll(filepath.Join(c.config.Dir, "registry")); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { c.images.Run(ctx) })

	u := NewUnit(t.TempDir(), log)
	u.Identity = &trust.Identity{Assignment: &api.Assignment{Host: "a", Name: "controller-0"}}
	f := &services{addresses: &siteAddresses{Holder: vip.New(log), pool: vip.NewPool(log)},
		proxy: &componentProxy{Forwarder: proxy.New(log)}}
	for kind, affectsUsers := range map[string]bool{"registry-incomplete": true, "registry-full": false} {
		until(t, func() error {
			for _, condition := range u.conditions(c, f, time.Now()) {
				if condition.Kind == kind {
					scenario.SawAlarm(t, condition.Kind)
					k, _ := catalogue.Get(kind)
					if k.AffectsService(catalogue.Severity(condition.Severity)) != affectsUsers {
						t.Errorf("%s is %s; whether it affects users should be %t",
							kind, condition.Severity, affectsUsers)
					}
					return nil
				}
			}
			return errors.New("there is no condition " + kind)
		})
	}
}
