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
func (r *restoreRig) cloudAccess(caller component.Caller) (users []string) {
	r.t.Helper()
	issued, err := r.components.Access(r.t.Context(), r.ann, caller, "openstack",
		&api.CredentialRequest{Schema: 1})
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
		users := r.cloudAccess(ed)
		backup := r.placement().Accounts
		if len(users) != 1 || !r.hasAccount(users[0]) {
			t.Fatalf("before the %s, a new site issues %q, and has %+v", change.name, users, backup)
		}
		r.now = r.now.Add(time.Second)
		_, err := change.apply()
		r.check(err)
		if r.hasAccount(users[0]) {
			t.Errorf("%s remains after the %s", users[0], change.name)
		}
	}
	lowered := component.Caller{Key: "sha256:a", Role: "reader"} // a browser session of an admin
	_, err := r.components.Access(t.Context(), r.ann, lowered, "openstack", &api.CredentialRequest{Schema: 1})
	if !api.Denied.In(err) {
		t.Error("a caller with a lower role gets the credentials of an admin")
	}
}

// newSharedRig returns a site that had Ceph before its placement had accounts.
func newSharedRig(t *testing.T) *restoreRig {
	r, _ := newCephRig(t)
	r.update(func(tx *store.Tx) {
		p := store.Placement(tx).Clone()
		p.Accounts = nil
		store.Placements().Put(tx, p)
	})
	if a := r.placement().Accounts; !a.Shared {
		t.Fatalf("the site has the accounts %+v", a)
	}
	return r
}

// wantRetired checks the placement, the plan of the next removal and the audit log.
func (r *restoreRig) wantRetired(want bool) {
	r.t.Helper()
	if a := r.placement().Accounts; a.Retired != want || a.Shared == want {
		r.t.Errorf("the site has the accounts %+v", a)
	}
	list, err := r.trust.Operators(r.t.Context())
	r.check(err)
	if list.Items[0].RetiresShared == want {
		r.t.Errorf("the list has %+v", list.Items[0])
	}
	r.update(func(tx *store.Tx) {
		audited := false
		for _, record := range store.Records().List(tx) {
			audited = audited || record.Action == "retire shared credentials"
		}
		if audited != want {
			r.t.Errorf("the audit log has a retirement: %v", audited)
		}
	})
}

func TestSharedCredentialsAreNotIssued(t *testing.T) {
	r := newSharedRig(t)
	users := r.cloudAccess(component.Caller{Key: "sha256:a", Role: "admin"})
	if len(users) != 1 || !r.hasAccount(users[0]) {
		t.Errorf("the site issues %q", users)
	}
	r.wantRetired(false)
}

func TestEndOfAccessRetiresSharedCredentials(t *testing.T) {
	type change func(*restoreRig) (*api.Operator, error)
	setRole := func(role string) change {
		return func(r *restoreRig) (*api.Operator, error) {
			return r.trust.SetOperator(r.t.Context(), r.ann, "sha256:e", &api.Operator{Name: "ed", Role: role})
		}
	}
	addKey := func(name string) change {
		return func(r *restoreRig) (*api.Operator, error) {
			key := &r.key().PublicKey
			return r.trust.SetOperator(r.t.Context(), r.ann, trust.Fingerprint(key),
				&api.Operator{Name: name, Role: "operator", Key: trust.ShowKey(key), Replace: true})
		}
	}
	for name, test := range map[string]struct {
		apply   change
		retires bool
	}{
		"removal": {func(r *restoreRig) (*api.Operator, error) {
			return r.trust.RemoveOperator(r.t.Context(), r.ann, "sha256:e")
		}, true},
		"rotation": {func(r *restoreRig) (*api.Operator, error) {
			return r.trust.RotateCredentials(r.t.Context(), r.ann, "sha256:e")
		}, true},
		"demotion":     {setRole("reader"), true},
		"replaced key": {addKey("ed"), true},
		"promotion":    {setRole("admin"), false},
		"new operator": {addKey("fay"), false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSharedRig(t)
			o, err := test.apply(r)
			r.check(err)
			if o.RetiresShared != test.retires {
				t.Errorf("the response is %+v", o)
			}
			r.wantRetired(test.retires)
		})
	}
}

func TestFleetRetiresSharedCredentials(t *testing.T) {
	r := newSharedRig(t)
	people := []api.Person{{Name: "fay", Key: trust.ShowKey(&r.key().PublicKey), Role: "reader"}}
	r.update(func(tx *store.Tx) { r.trust.SetFleetOperators(tx, r.ann, people) })
	r.wantRetired(false)
	r.update(func(tx *store.Tx) { r.trust.SetFleetOperators(tx, r.ann, nil) })
	r.wantRetired(true)
}

func TestRetirementWaitsForOutdatedHost(t *testing.T) {
	r := newSharedRig(t)
	run := func(d *images.Declaration) {
		r.update(func(tx *store.Tx) {
			h := &api.Host{Schema: 1, ID: "old", Name: "old", Phase: api.InService, Personality: "worker"}
			h.Software.Running = &api.Release{Declaration: d}
			store.Hosts().Put(tx, h)
		})
	}
	run(nil)
	_, err := r.trust.RemoveOperator(t.Context(), r.ann, "sha256:e")
	r.check(err)
	if r.placement().Accounts.Retired {
		t.Error("the retirement has started beside a host that cannot follow it")
	}
	r.update(func(tx *store.Tx) {
		if got := fmt.Sprint(r.operations(tx)); !strings.Contains(got, "the update of old to Roost 0.4") {
			t.Errorf("the site has the operations %s", got)
		}
	})
	run(images.Declare(nil))
	r.wantRetired(true)
}

// TestRetirementFollowsUpdate also restores a backup from before the removal while the retirement is pending.
func TestRetirementFollowsUpdate(t *testing.T) {
	r := newSharedRig(t)
	backup := r.backUp()
	setUpdate := func(state api.State) {
		r.update(func(tx *store.Tx) { store.Updates().Put(tx, &api.Update{Schema: 1, ID: "u1", State: state}) })
	}
	setUpdate(api.Paused)
	_, err := r.trust.RemoveOperator(t.Context(), r.ann, "sha256:e")
	r.check(err)
	if a := r.placement().Accounts; a.Retired {
		t.Error("the retirement has started during an update")
	}
	r.update(func(tx *store.Tx) {
		if got := fmt.Sprint(r.operations(tx)); !strings.Contains(got, "waiting for the end of the update") {
			t.Errorf("the site has the operations %s", got)
		}
	})
	setUpdate(api.Done)
	r.restore(backup)
	r.wantRetired(true)
}

func TestRestoreThatRemovesOperatorRetiresSharedCredentials(t *testing.T) {
	r := newSharedRig(t)
	backup := r.backUp()
	r.restore(backup)
	r.wantRetired(false)
	_, err := r.trust.SetOperator(t.Context(), r.ann, "sha256:e", &api.Operator{Name: "ed", Role: "admin"})
	r.check(err)
	r.wantLines(r.restore(backup), "operator ed changed", "site lab changed")
	r.wantRetired(true)
}

func TestRepairKeepsRetirement(t *testing.T) {
	r := newSharedRig(t)
	r.check(r.backups.Create(t.Context(), "hourly"))
	_, err := r.trust.RotateCredentials(t.Context(), r.ann, "sha256:e")
	r.check(err)
	r.recordRevocations()
	r.loseStore()
	r.wantRetired(true)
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
