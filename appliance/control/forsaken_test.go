package control

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// TestForsaken starts one of two voters after the site was restored without it. Nobody votes for it any more, and the
// store of the other one does not know that it ever was a member.
func TestForsaken(t *testing.T) {
	t.Parallel()
	u := NewUnit(t.TempDir(), slog.New(slog.DiscardHandler))
	u.forsaken = 10 * time.Millisecond
	places := placesOf(t, t.TempDir(), t.TempDir())
	loseSecond(t, places)
	place, err := readPlace(places[1].Dir)
	if err != nil {
		t.Fatal(err)
	}
	u.Identity = siteThat(t, api.Gone.Errorf("member 1 is no longer one of the site's store"))
	config := Config{Dir: places[1].Dir, Self: &api.Host{ID: "b"}, place: place, existing: true}
	if _, err := u.openAmong(t.Context(), config); !errors.Is(err, store.ErrLeft) || !api.Gone.In(err) {
		t.Errorf("it says %v", err)
	}
}

// siteThat serves the API of a site that answers every request in one way, and returns the identity of its host b.
func siteThat(t *testing.T, answers *api.Problem) *trust.Identity {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	own, err := root.Server([]net.IP{net.IPv4(127, 0, 0, 1)}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	chain, err := root.Node(key.Public(), "b", "controller", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	site := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if answers == nil { // not ready yet
			w.WriteHeader(http.StatusAccepted)
			return
		}
		w.WriteHeader(http.StatusConflict)
		if err := json.NewEncoder(w).Encode(answers); err != nil {
			t.Error(err)
		}
	}))
	site.TLS = &tls.Config{Certificates: []tls.Certificate{*own}}
	site.StartTLS()
	t.Cleanup(site.Close)
	return &trust.Identity{
		Assignment: &api.Assignment{Site: "lab", Host: "b", Root: root.RootPEM(), Controllers: []string{site.URL}},
		Node:       key, Chain: chain,
	}
}

// TestLastDataStay has a controller fail to open its store. Its data are put away once another one is active, and not
// before.
func TestLastDataStay(t *testing.T) {
	t.Parallel()
	u := NewUnit(t.TempDir(), slog.New(slog.DiscardHandler))
	places := placesOf(t, t.TempDir(), t.TempDir())
	loseSecond(t, places)
	dir := places[1].Dir
	u.Identity = siteThat(t, api.Busy.Errorf("no controller is active"))
	if err := u.rejoin(t.Context(), dir, store.ErrDamaged); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "etcd")); err != nil {
		t.Errorf("while no controller is active: %v", err)
	}
	u.Identity = siteThat(t, api.Gone.Errorf("member 1 is no longer one of the site's store"))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if err := u.rejoin(ctx, dir, store.ErrDamaged); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a site that has no place for it: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "etcd")); err == nil {
		t.Error("the data are where a new member's are to be")
	}
}
