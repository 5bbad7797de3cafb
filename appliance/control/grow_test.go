package control

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strconv"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/control/member"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// only returns the control plane of a site's only controller, which hosts find by a name.
func only(t *testing.T, log *slog.Logger) *Control {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	url := "https://localhost:" + strconv.Itoa(api.Port)
	c, err := Open(t.Context(), Config{
		Dir: t.TempDir(), Authority: root, Registry: url, Site: api.Site{Name: "lab", Controllers: []string{url}},
		Self: &api.Host{Schema: 1, ID: "a", Name: "a", Personality: "controller"}, hostKey: key,
		Log: log,
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// told is a log that passes on why nobody can join.
type told chan string

func (l told) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("another controller cannot join")) {
		l <- string(line)
	}
	return len(line), nil
}

// TestGrow has another controller join a site of one. As long as that one cannot listen for it, the site goes on.
func TestGrow(t *testing.T) {
	warned := make(told, 100)
	c := only(t, slog.New(slog.NewTextHandler(warned, nil)))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- c.Run(context.WithoutCancel(t.Context()), listener) }()
	if _, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, &api.Host{Schema: 1, ID: "b", Name: "b", Personality: "controller"})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	joins := func() {
		t.Helper()
		if place, err := c.quorum.Join(t.Context(), "b", &api.MemberRequest{Schema: 1}, "127.0.0.2"); place != nil ||
			err != nil {
			t.Fatalf("it gets %v, %v", place, err)
		}
	}

	joins()
	select {
	case <-warned:
	case err := <-ended:
		t.Fatalf("the site has no control plane any more: %v", err)
	}
	c.config.Addresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	joins()
	if err := <-ended; !errors.Is(err, errGrows) {
		t.Fatalf("it ended: %v", err)
	}
	if p, err := member.Load(c.config.Dir); err != nil || p == nil || p.URL != "https://127.0.0.1:7444" {
		t.Errorf("its place is %+v, %v", p, err)
	}
}

// TestForgottenControllerStaysForgotten starts a controller that leads the store, though it was removed from the site.
func TestForgottenControllerStaysForgotten(t *testing.T) {
	c := only(t, nil)
	config := c.config
	if _, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Delete(tx, "a")
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	c.Close()
	c, err := Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.store.View(t.Context(), func(tx *store.Tx) error {
		if h := store.Hosts().Get(tx, "a"); h != nil {
			t.Errorf("it is back as %+v", h)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// TestUnreadableSiteIsNotLost starts a controller on a site's record that its release cannot read. No backup may take
// the place of a store that is there.
func TestUnreadableSiteIsNotLost(t *testing.T) {
	c := only(t, nil)
	config := c.config
	config.existing = true
	if _, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		later := "of a later release"
		store.TableOf[string]("site").PutAs(tx, "site", &later)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	c.Close()
	c, err := Open(t.Context(), config)
	if err == nil {
		c.Close()
	}
	if err == nil || errors.Is(err, store.ErrLost) {
		t.Errorf("it says %v", err)
	}
}
