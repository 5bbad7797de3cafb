package control

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// cloudAccess returns the names of the Keystone users that an operator gets.
func (r *restoreRig) cloudAccess(caller component.Caller, personal bool) (users []string) {
	r.t.Helper()
	issued, err := r.components.Access(r.t.Context(), r.ann, caller, "openstack",
		&api.CredentialRequest{Schema: 1, Personal: personal})
	r.check(err)
	for name := range issued.Secrets {
		users = append(users, strings.TrimPrefix(name, "user."))
	}
	return users
}

func (r *restoreRig) hasAccount(user string) bool {
	return slices.ContainsFunc(r.placement().Accounts.Users,
		func(a api.Account) bool { return a.User == user })
}

func TestAccountEnds(t *testing.T) {
	r, _ := newCephRig(t)
	ed := component.Caller{Key: "sha256:e", Role: "operator"}
	for _, change := range []struct {
		name  string
		apply func() (*api.Operator, error)
	}{
		{"rotation", func() (*api.Operator, error) { return r.trust.RotateCredentials(t.Context(), r.ann, ed.Key) }},
		{"demotion", func() (*api.Operator, error) {
			ed.Role = "reader"
			return r.trust.SetOperator(t.Context(), r.ann, ed.Key, &api.Operator{Name: "ed", Role: ed.Role})
		}},
		{"removal", func() (*api.Operator, error) { return r.trust.RemoveOperator(t.Context(), r.ann, ed.Key) }},
	} {
		users, backup := r.cloudAccess(ed, false), r.placement().Accounts
		if len(users) != 1 || !r.hasAccount(users[0]) {
			t.Fatalf("before the %s, a new site issues %q, and has %+v", change.name, users, backup)
		}
		r.now = r.now.Add(time.Second)
		_, err := change.apply()
		if r.check(err); r.hasAccount(users[0]) {
			t.Errorf("%s remains after the %s", users[0], change.name)
		}
	}
	lowered := component.Caller{Key: "sha256:a", Role: "reader"} // a browser session of an admin
	_, err := r.components.Access(t.Context(), r.ann, lowered, "openstack", &api.CredentialRequest{Schema: 1})
	if !api.Denied.In(err) {
		t.Error("a caller with a lower role gets the credentials of an admin")
	}
}

func TestRetireSharedCredentials(t *testing.T) {
	r, _ := newCephRig(t)
	r.update(func(tx *store.Tx) { // as release 0.3 wrote it
		p := store.Placement(tx).Clone()
		p.Accounts = nil
		store.Placements().Put(tx, p)
	})
	ann := component.Caller{Key: "sha256:a", Role: "admin"}
	a, users := r.placement().Accounts, r.cloudAccess(ann, false)
	if !a.Shared || fmt.Sprint(users) != "[admin]" {
		t.Fatalf("an existing site has %+v, and issues %q", a, users)
	}
	own := r.cloudAccess(ann, true)
	commit := func(id string) {
		r.update(func(tx *store.Tx) {
			h := store.Hosts().Get(tx, id)
			h.Supports, h.Software.Running = []string{api.Placements}, &api.Release{Declaration: images.Declare(nil)}
			store.Hosts().Put(tx, h)
		})
	}
	commit("first")
	if _, err := r.services.RetireSharedCredentials(t.Context(), r.ann); !strings.Contains(fmt.Sprint(err), "host w ") {
		t.Fatalf("with a host of release 0.3: %v", err)
	}
	commit("w")
	_, err := r.services.RetireSharedCredentials(t.Context(), r.ann)
	r.check(err)
	if users := r.cloudAccess(ann, false); !r.placement().Accounts.Retired || !slices.Equal(users, own) {
		t.Errorf("after the retirement, the site issues %q, want %q", users, own)
	}
	if why := (api.SiteData{Retired: true}).Check(&api.Release{}, nil); why == nil {
		t.Error("a release without accounts can still run")
	}
}

// TestKubernetesAccountEnds has a site with only Kubernetes, and a name that returns with another key.
func TestKubernetesAccountEnds(t *testing.T) {
	r := newRestoreRig(t)
	r.update(func(tx *store.Tx) {
		c := store.Configs().Get(tx, "first")
		c.Kubernetes = &spec.Kubernetes{}
		store.FirstConfig(tx, "first", c)
	})
	accountOfBob := func() (user string) {
		for _, a := range r.placement().Accounts.Kubernetes {
			if strings.HasPrefix(a.User, "bob-") {
				user += a.User
			}
		}
		return user
	}
	first := accountOfBob()
	_, err := r.trust.RemoveOperator(t.Context(), r.ann, "sha256:b")
	r.check(err)
	removed := accountOfBob()
	key := &r.key().PublicKey
	added, err := r.trust.SetOperator(t.Context(), r.ann, trust.Fingerprint(key),
		&api.Operator{Name: "bob", Role: "admin", Key: trust.ShowKey(key)})
	r.check(err)
	if second := accountOfBob(); first == "" || removed != "" || second == first || second != added.Account().User {
		t.Errorf("Bob has the accounts %q, %q and %q", first, removed, second)
	}
}
