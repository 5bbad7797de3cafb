package enroll_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// council is a site whose first controller, c0, admits others.
type council struct {
	*desk
	root      *trust.Authority
	removable error // answer of the votes
}

func newCouncil(t *testing.T) *council {
	root, own := site(t)
	c := &council{root: root}
	c.desk = newDesk(t, func(config *enroll.Config) {
		config.Authority = own
		config.Removable = func(context.Context, string) error { return c.removable }
	})
	c.pin = images.DigestOf(root.Root().Raw)
	c.update(func(tx *store.Tx) {
		trust.RegisterAuthority(tx, "c0", own.Fingerprint(), nil)
		first := &api.Host{Schema: 1, ID: "c0", Name: "controller-0", Phase: api.InService, Personality: "controller"}
		store.Hosts().Put(tx, first)
		config := &spec.Config{Schema: 1}
		config.Kubernetes = &spec.Kubernetes{}
		store.Configs().PutAs(tx, "c0", config)
	})
	return c
}

func (c *council) update(f func(*store.Tx)) {
	c.t.Helper()
	if _, err := c.store.Update(c.t.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
		c.t.Fatal(err)
	}
}

func (c *council) view(f func(*store.Tx)) {
	c.t.Helper()
	if err := c.store.View(c.t.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
		c.t.Fatal(err)
	}
}

// request is what the machine asks the root for.
func (c *council) request(host string) *api.AuthorityRequest {
	c.t.Helper()
	r, err := c.manager.AuthorityRequest(c.t.Context(), host)
	if err != nil {
		c.t.Fatal(err)
	}
	return r
}

// join approves a machine as a controller, and returns its assignment.
func (c *council) join(uuid, mac, name string) *api.Assignment {
	c.t.Helper()
	key, h := c.enroll(uuid, mac)
	chain, err := c.root.Controller(c.request(h.ID), key.Fingerprint(), epoch)
	if err != nil {
		c.t.Fatal(err)
	}
	if _, err := c.approve(h.ID, api.Approval{Personality: "controller", Name: name, Authority: chain}); err != nil {
		c.t.Fatal(err)
	}
	grant, err := c.manager.Await(c.t.Context(), key.Fingerprint(), 0)
	if err != nil || grant == nil {
		c.t.Fatal(grant, err)
	}
	a, err := trust.Open(grant, trust.Expect{Root: c.pin, Key: key.Fingerprint(), Nonce: key.Nonce})
	if err != nil {
		c.t.Fatal(err)
	}
	return a
}

// TestSecondController: a machine joins the site's controller with an authority that the root key signed for it, and
// the first one stays what it is.
func TestSecondController(t *testing.T) {
	c := newCouncil(t)
	a := c.join(uuidA, macA, "controller-1")
	if a.Schema != 3 || a.Authority != "" || a.JoinAuthority == "" || !a.Later || len(a.Operators) > 0 {
		t.Errorf("it is made %+v", a)
	}
	h := c.host(a.Host)
	if !h.Later || h.Approval.Authority != "" {
		t.Errorf("it is recorded as %+v", h)
	}
	c.view(func(tx *store.Tx) {
		if retired := trust.Retired(tx); len(retired) > 0 {
			t.Errorf("it retired %v", retired)
		}
	})
}

// TestControllerRefused gives a site authorities that its root did not sign for the machine.
func TestControllerRefused(t *testing.T) {
	c := newCouncil(t)
	key, h := c.enroll(uuidA, macA)
	otherRoot, _ := site(t)
	sign := func(by *trust.Authority, change func(*api.AuthorityRequest)) string {
		r := c.request(h.ID)
		if change != nil {
			change(r)
		}
		chain, err := by.Controller(r, key.Fingerprint(), epoch)
		if err != nil {
			t.Fatal(err)
		}
		return chain
	}
	another, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	wrongKey, err := c.root.Intermediate(another.Public(), h.ID, epoch)
	if err != nil {
		t.Fatal(err)
	}
	worker, err := c.root.Node(another.Public(), h.ID, "controller", epoch)
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		personality api.Personality
		authority   string
		want        string
	}{
		"none":            {"controller", "", "--root-key FILE"},
		"of another site": {"controller", sign(otherRoot, nil), "not signed with the root key of site lab"},
		"of another host": {
			"controller", sign(c.root, func(r *api.AuthorityRequest) { r.Host = "c0" }), "names another host",
		},
		"over another key": {"controller", wrongKey, "for another key"},
		"of a host":        {"controller", worker, "not the certificate of a controller's authority"},
		"not PEM":          {"controller", "x", "not one certificate"},
	} {
		_, err := c.approve(h.ID, api.Approval{Personality: test.personality, Authority: test.authority})
		if !api.Invalid.In(err) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("an authority %s: %v", name, err)
		}
	}
	r := c.request(h.ID)
	_, other := machine(t, uuidB, macB)
	r.Request = other.Authority
	if _, err := c.root.Controller(r, key.Fingerprint(), epoch); err == nil {
		t.Error("the root signs a key that the machine did not ask for")
	}
	if _, err := c.root.Controller(
		c.request(h.ID), "sha256:"+images.Digest(strings.Repeat("0", 64)), epoch,
	); err == nil {
		t.Error("the root signs for a machine with another fingerprint")
	}
}

// TestForgetController removes controllers, of which the site needs some.
func TestForgetController(t *testing.T) {
	c := newCouncil(t)
	forget := func(name, refused string) {
		t.Helper()
		_, err := c.manager.Forget(t.Context(), store.Actor{Name: "operator/ann"}, name, &api.ForgetRequest{})
		if refused == "" && err != nil || refused != "" && (err == nil || !strings.Contains(err.Error(), refused)) {
			t.Errorf("forget %s: %v, want %q", name, err, refused)
		}
	}
	forget("controller-0", "it is the controller of this site")
	one := c.join(uuidA, macA, "controller-1")
	c.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, one.Host)
		h.Phase = api.InService
		store.Hosts().Put(tx, h)
		trust.AddController(tx, one.Host, "https://c1:7443")
	})
	for _, state := range []api.State{api.Learner, api.Voter} {
		c.update(func(tx *store.Tx) {
			store.Votes().PutAs(tx, one.Host, &api.Member{Host: one.Host, State: state})
			active, _ := store.FindHost(tx, "controller-0")
			got := c.manager.Blockers(tx, active, &api.ForgetRequest{Drain: true})
			if refused := len(got) > 0; refused != (state == api.Learner) {
				t.Errorf("beside a %s, a drain of the active controller has the blockers %v", state, got)
			}
		})
	}
	forget("controller-0", "roost site handover")
	c.removable = errors.New("the other votes are away")
	forget("controller-1", "the other votes are away")
	c.removable = nil
	forget("controller-1", "")
	c.view(func(tx *store.Tx) {
		if retired := trust.Retired(tx); len(retired) != 1 {
			t.Errorf("retired are %v", retired)
		}
		if urls := store.Sites().Get(tx, "site").Controllers; !slices.Equal(urls, []string{"https://c:7443"}) {
			t.Errorf("the site's controllers are at %v", urls)
		}
	})
}

// TestForgetFirstController replaces the controller on which components run, once another one is active.
func TestForgetFirstController(t *testing.T) {
	c := newCouncil(t)
	one := c.join(uuidA, macA, "controller-1")
	c.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, one.Host)
		h.Phase = api.InService
		store.Hosts().Put(tx, h)
		trust.AddController(tx, one.Host, "https://c1:7443")
	})
	own, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	chain, err := c.root.Intermediate(own.Public(), one.Host, epoch)
	if err != nil {
		t.Fatal(err)
	}
	authority, err := trust.OpenAuthority([]byte(chain+c.root.RootPEM()), own)
	if err != nil {
		t.Fatal(err)
	}
	c.manager = enroll.New(enroll.Config{
		Store: c.store, Authority: authority, Depot: depot{}, Registry: "https://c1:7443",
	})
	by := store.Actor{Name: "operator/ann"}
	if _, err := c.manager.Forget(t.Context(), by, "c0", &api.ForgetRequest{}); err != nil {
		t.Fatal(err)
	}
	c.view(func(tx *store.Tx) {
		if urls := store.Sites().Get(tx, "site").Controllers; !slices.Equal(urls, []string{"https://c1:7443"}) {
			t.Errorf("the site's controllers are at %v", urls)
		}
	})
	if next := c.join(uuidB, macB, "controller-2"); next.Later {
		t.Error("nobody can run components any more")
	}
}
