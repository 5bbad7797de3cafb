package quorum

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/store"
)

// controller is one of a site in this process.
type controller struct {
	host    string
	address string
	config  store.Config
	store   *store.Store
	votes   *Manager
	listen  int    // how often it was told to listen for others
	grows   func() // called then; nil: listen counts
	log     *slog.Logger
	refuses error // why the records cannot be encrypted
}

func newControllers(t *testing.T, hosts ...string) (all []*controller) {
	network := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
	for i, host := range hosts {
		address := fmt.Sprint(network, i+1)
		all = append(all, &controller{host: host, address: address, config: store.Config{
			Dir: t.TempDir(), Name: "controller", Host: host, URL: "https://" + address + ":" + strconv.Itoa(api.Port),
			Unlock: func(keys map[string][]byte) ([]byte, error) { return keys["all"], nil },
		}})
	}
	return all
}

func (c *controller) open(ctx context.Context) (err error) {
	c.store, err = store.Open(ctx, c.config)
	if err != nil {
		return err
	}
	secrets := component.New(component.Config{Store: c.store, Authorities: []component.Authority{Authority{}}})
	grows := c.grows
	if grows == nil {
		grows = func() { c.listen++ }
	}
	c.votes = New(Config{
		Store: c.store, Host: c.host, Listen: grows, Log: c.log,
		Encrypt: func(ctx context.Context) error {
			if c.refuses != nil {
				return c.refuses
			}
			return c.store.EnableEncryption(ctx, map[string]func([]byte) ([]byte, error){
				"all": func(key []byte) ([]byte, error) { return key, nil },
			})
		},
		Secrets: func(ctx context.Context) (component.Secrets, error) { return secrets.Secrets(ctx, Name) },
	})
	return nil
}

// join asks the active controller for a place until there is one, and opens the store with it.
func (c *controller) join(t *testing.T, active *controller) {
	t.Helper()
	key, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	join := &api.MemberRequest{Schema: 1, Request: request}
	if c.config.Witness {
		join.Schema = 2
	}
	if c == active { // it has data, and names its member
		join.Member = c.store.Members(t.Context())[0].ID
	}
	await(t, func() error {
		place, err := active.votes.Join(t.Context(), c.host, join, c.address+":40000")
		if err != nil {
			return err
		}
		if place == nil {
			return errors.New("there is no place yet")
		}
		c.keep(t, key, place)
		if c == active { // opens it anew, to listen
			c.store.Close()
		}
		return c.open(t.Context())
	})
}

// keep has the next start of the store take a place.
func (c *controller) keep(t *testing.T, key []byte, place *api.Membership) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		store.PeerCertificate: place.Certificate, store.PeerAuthority: place.Authority, store.PeerKey: string(key),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Error(err)
		}
	}
	c.config.Name = place.Name
	c.config.Peer = &store.Peer{URL: place.URL, Dir: dir, Join: place.Members}
}

// await tries again until f has no error.
func await(t *testing.T, f func() error) {
	t.Helper()
	deadline := time.After(time.Minute)
	for {
		err := f()
		if err == nil {
			return
		}
		select {
		case <-deadline:
			t.Fatal(err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// settle runs the manager of the active controller until the site's store is kept as it says.
func settle(t *testing.T, active *controller, want string) *api.StoreStatus {
	t.Helper()
	var status *api.StoreStatus
	await(t, func() (err error) {
		trouble := active.votes.Ensure(t.Context())
		status, err = active.votes.Status(t.Context())
		if err != nil {
			return err
		}
		var is []string
		for _, v := range status.Members {
			is = append(is, v.Name+" "+string(v.State))
		}
		if got := strings.Join(is, ", "); got != want {
			return fmt.Errorf("the store is kept by %q, want %q (%w)", got, want, trouble)
		}
		return nil
	})
	return status
}

func change(t *testing.T, s *store.Store, f func(tx *store.Tx)) {
	t.Helper()
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

// TestSiteGrowsAndShrinks has a site of one get a second and a third controller, and lose one.
func TestSiteGrowsAndShrinks(t *testing.T) {
	t.Parallel()
	all := newControllers(t, "a", "b", "c")
	a := all[0]
	b := all[1]
	c := all[2]
	if err := a.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	change(t, a.store, func(tx *store.Tx) {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab"})
		for _, host := range []string{"a", "b", "c", "w"} {
			store.Hosts().Put(tx, &api.Host{Schema: 1, ID: host, Name: "host-" + host, Personality: "controller"})
		}
		store.Hosts().Put(tx, &api.Host{Schema: 1, ID: "w", Name: "w", Personality: "worker"})
	})
	place, err := a.votes.Join(t.Context(), "b", &api.MemberRequest{Schema: 1}, b.address)
	if place != nil || err != nil || a.listen != 1 {
		t.Errorf("before anybody listens: %v, %v, told %d times", place, err, a.listen)
	}
	a.join(t, a)
	testRefusals(t, a, b)
	b.join(t, a)
	status := settle(t, a, "host-a voter, host-b learner")
	if status.Active != "a" || !status.Fragile || !strings.Contains(status.Reason, "takes three") {
		t.Errorf("of two: %+v", status)
	}
	c.join(t, a)
	status = settle(t, a, "host-a voter, host-b voter, host-c voter")
	if status.Fragile {
		t.Errorf("of three: %+v", status)
	}
	change(t, a.store, func(tx *store.Tx) {
		var urls []string
		for _, place := range Serving(tx) {
			urls = append(urls, place.URL)
		}
		if len(urls) != 3 || urls[0] != a.config.URL || !slices.Contains(urls, c.config.URL) {
			t.Errorf("controllers are at %v", urls)
		}
		store.Hosts().Delete(tx, "b")
	})
	// Without b there are two controllers: c gives its vote back, and follows.
	old := memberOf(t, a, "c")
	await(t, func() error { return a.votes.Ensure(t.Context()) })
	for _, left := range []*controller{b, c} {
		await(t, func() error { return a.votes.Ensure(t.Context()) })
		if err := <-left.store.Failed(); !errors.Is(err, store.ErrNotMember) {
			t.Errorf("%s says %v", left.host, err)
		}
		left.store.Close()
	}
	if _, err := a.votes.Join(
		t.Context(), "c", &api.MemberRequest{Schema: 1, Member: old}, c.address,
	); !api.Gone.In(err) {
		t.Errorf("a member that was removed: %v", err)
	}
	if err := store.MoveAside(c.config.Dir, time.Now()); err != nil {
		t.Fatal(err)
	}
	c.join(t, a)
	settle(t, a, "host-a voter, host-c learner")
	if err := a.votes.Dissolve(t.Context()); err != nil {
		t.Error(err)
	}
	if members := a.store.Members(t.Context()); len(members) != 1 {
		t.Errorf("left: %+v", members)
	}
	c.store.Close()
	a.store.Close()
}

// TestDissolveAtOnce dissolves a site whose members have just connected, when the store still refuses to remove one.
func TestDissolveAtOnce(t *testing.T) {
	t.Parallel()
	all := newSite(t, "a", "b", "c")
	if err := all[0].votes.Dissolve(t.Context()); err != nil {
		t.Error(err)
	}
	if members := all[0].store.Members(t.Context()); len(members) != 1 {
		t.Errorf("left: %+v", members)
	}
}

// TestForgottenControllerHandsOver removes from a site the controller that becomes the active one at this moment.
func TestForgottenControllerHandsOver(t *testing.T) {
	t.Parallel()
	all := newSite(t, "a", "b", "c")
	change(t, all[0].store, func(tx *store.Tx) { store.Hosts().Delete(tx, "a") })
	await(t, func() error { return all[0].votes.Ensure(t.Context()) })
	await(t, func() error {
		for _, c := range all[1:] {
			if err := c.votes.Ensure(t.Context()); err != nil {
				return err
			}
		}
		if n := len(all[1].store.Members(t.Context())); n == 3 {
			return errors.New("it still keeps the store")
		}
		return nil
	})
	if err := <-all[0].store.Failed(); !errors.Is(err, store.ErrNotMember) {
		t.Errorf("it says %v", err)
	}
}

// newSite returns the controllers of a site, all of which vote. The first one leads.
func newSite(t *testing.T, hosts ...string) []*controller {
	t.Helper()
	all := newControllers(t, hosts...)
	first := all[0]
	if err := first.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, c := range all {
			if c.store != nil {
				c.store.Close()
			}
		}
	})
	want := []string{}
	change(t, first.store, func(tx *store.Tx) {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab"})
		for _, host := range hosts {
			store.Hosts().Put(tx, &api.Host{Schema: 1, ID: host, Name: "host-" + host, Personality: "controller"})
			want = append(want, "host-"+host+" voter")
		}
	})
	for _, c := range all {
		c.join(t, first)
	}
	settle(t, first, strings.Join(want, ", "))
	return all
}

func memberOf(t *testing.T, at *controller, host string) string {
	t.Helper()
	for _, m := range at.store.Members(t.Context()) {
		if m.Name == host {
			return m.ID
		}
	}
	t.Fatalf("%s has no member", host)
	return ""
}

func testRefusals(t *testing.T, a, b *controller) {
	t.Helper()
	for name, test := range map[string]struct {
		host, source string
		request      api.MemberRequest
		want         api.Kind
	}{
		"a worker":             {"w", b.address, api.MemberRequest{Schema: 1}, api.Denied},
		"a host that left":     {"x", b.address, api.MemberRequest{Schema: 1}, api.Gone},
		"another schema":       {"b", b.address, api.MemberRequest{}, api.Invalid},
		"no address":           {"b", "", api.MemberRequest{Schema: 1}, api.Invalid},
		"a member of long ago": {"b", b.address, api.MemberRequest{Schema: 1, Member: "1"}, api.Gone},
		"no request":           {"a", a.address, api.MemberRequest{Schema: 1}, api.Invalid},
	} {
		if place, err := a.votes.Join(t.Context(), test.host, &test.request, test.source); !test.want.In(err) ||
			place != nil {
			t.Errorf("%s: %v, %v", name, place, err)
		}
	}
	if _, err := a.votes.Join(t.Context(), "b", &api.MemberRequest{Schema: 1}, a.address); !api.Conflict.In(err) {
		t.Errorf("from another controller's address: %v", err)
	}
}

// TestCertificatesOutliveClocks signs on machines that have forgotten the year, and uses the certificates on others.
func TestCertificatesOutliveClocks(t *testing.T) {
	now := time.Now()
	for _, signed := range []time.Time{time.Unix(0, 0), now.AddDate(-20, 0, 0), now, now.AddDate(20, 0, 0)} {
		secrets := component.Secrets{}
		for _, want := range []bool{true, false} {
			if made, err := (Authority{}).EnsureSecrets(secrets, &api.Site{Name: "lab"}, signed); err != nil ||
				made != want {
				t.Fatalf("made %v, %v", made, err)
			}
		}
		_, request, err := certificate.NewRequest()
		if err != nil {
			t.Fatal(err)
		}
		text, root, err := issuePeerCertificate(secrets, request,
			func(crypto.PublicKey) ([]*url.URL, error) { return nil, nil })
		if err != nil {
			t.Fatal(err)
		}
		certs, err := certificate.ParseChain([]byte(text + root))
		if err != nil {
			t.Fatal(err)
		}
		roots := x509.NewCertPool()
		roots.AddCert(certs[1])
		for _, used := range []time.Time{time.Unix(60, 0), now.AddDate(-20, 0, 0), now, now.AddDate(50, 0, 0)} {
			options := x509.VerifyOptions{Roots: roots, CurrentTime: used, DNSName: store.PeerName}
			if _, err := certs[0].Verify(options); err != nil {
				t.Errorf("signed in %d, used in %d: %v", signed.Year(), used.Year(), err)
			}
		}
	}
}
