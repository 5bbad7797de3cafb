package control

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
)

func till() []api.GrantedVM {
	return []api.GrantedVM{{ID: "11111111-0000-0000-0000-000000000000", Name: "till"}}
}

// setEd changes the operator ed.
func (r *restoreRig) setEd(want api.Operator) *api.Operator {
	r.t.Helper()
	want.Name = "ed"
	o, err := r.trust.SetOperator(r.t.Context(), r.ann, "sha256:e", &want)
	r.check(err)
	return o
}

func TestAccountsFollowLimits(t *testing.T) {
	r, _ := newCephRig(t)
	r.update(func(tx *store.Tx) {
		c := store.Configs().Get(tx, "first")
		c.Kubernetes = &spec.Kubernetes{}
		store.FirstConfig(tx, "first", c)
	})
	all := r.placement().Accounts
	wantMissing := func(state string, missing int) {
		t.Helper()
		a := r.placement().Accounts
		if len(a.Users) != len(all.Users)-missing || len(a.Kubernetes) != len(all.Kubernetes)-missing {
			t.Errorf("%s, the site has the accounts %+v", state, a)
		}
	}
	r.setEd(api.Operator{Role: "operator", Until: r.now.Add(time.Hour)})
	wantMissing("before the end date", 0)
	r.now = r.now.Add(time.Hour)
	wantMissing("at the end date", 1)
	ed := component.Caller{Key: "sha256:e", Role: "operator"}
	_, err := r.components.Access(t.Context(), r.ann, ed, "openstack", &api.CredentialRequest{Schema: 1})
	if !api.CodeAccessEnded.In(err) {
		t.Errorf("a request for credentials at the end date: %v", err)
	}
	r.setEd(api.Operator{Role: "operator", Permanent: true})
	wantMissing("without an end date", 0)
	r.setEd(api.Operator{Role: api.RoleVMOperator, VMs: till()})
	wantMissing("with an operator of one VM", 1)
}

// TestLimitsAndSharedCredentials: a contractor never had the shared credentials, but an earlier operator may have.
func TestLimitsAndSharedCredentials(t *testing.T) {
	r := newSharedRig(t)
	key := &r.key().PublicKey
	carl := &api.Operator{Name: "carl", Role: api.RoleVMOperator, VMs: till(), Key: trust.ShowKey(key)}
	_, err := r.trust.SetOperator(t.Context(), r.ann, trust.Fingerprint(key), carl)
	r.check(err)
	_, err = r.trust.RemoveOperator(t.Context(), r.ann, trust.Fingerprint(key))
	r.check(err)
	r.wantRetired(false)
	r.setEd(api.Operator{Role: "operator", Until: r.now.Add(time.Hour)})
	r.wantRetired(true)
}

// TestLimitsOutlastLossOfStore restores a backup from before an operator was limited.
func TestLimitsOutlastLossOfStore(t *testing.T) {
	r := newRestoreRig(t)
	r.check(r.backups.Create(t.Context(), "hourly"))
	want := r.setEd(api.Operator{Role: api.RoleVMOperator, VMs: till(), Until: r.now.Add(time.Hour)}).Rights()
	r.recordRevocations()
	r.loseStore()
	r.update(func(tx *store.Tx) {
		if _, got, _ := trust.OperatorOf(store.Sites().Get(tx, "site"), "sha256:e"); got.Encode() != want.Encode() {
			t.Errorf("ed is %s, want %s", got, want)
		}
	})
}
