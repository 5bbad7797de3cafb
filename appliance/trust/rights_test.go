package trust_test

import (
	"crypto/sha256"
	"encoding/hex"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// TestEndDateStays changes an operator as a client that has no end dates does.
func TestEndDateStays(t *testing.T) {
	d := newDesk(t)
	set := func(o api.Operator) *api.Operator {
		t.Helper()
		out, err := d.manager.SetOperator(t.Context(), store.Actor{}, o.Fingerprint, &o)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	set(person(t, "ann", "admin"))
	until := epoch.Add(time.Hour)
	bob := person(t, "bob", "reader")
	bob.Until = until
	set(bob)
	renamed := set(api.Operator{Fingerprint: bob.Fingerprint, Name: "rob", Role: "operator"})
	next := person(t, "rob", "operator")
	next.Replace = true
	if replaced := set(next); !renamed.Until.Equal(until) || !replaced.Until.Equal(until) {
		t.Errorf("the end date becomes %s, and with a new key %s", renamed.Until, replaced.Until)
	}
	next.Role = "admin"
	if _, err := d.manager.SetOperator(t.Context(), store.Actor{}, next.Fingerprint, &next); !api.Invalid.In(err) {
		t.Errorf("an admin with an end date: %v", err)
	}
	next.Permanent = true
	if admin := set(next); !admin.Until.IsZero() {
		t.Errorf("the end date remains: %+v", admin)
	}
}

func TestSessionWithEndDate(t *testing.T) {
	h := newHall(t)
	setEnd := func(until time.Time) {
		t.Helper()
		want := &api.Operator{Name: "bob", Role: "reader", Until: until}
		if _, err := h.SetOperator(t.Context(), store.Actor{}, "sha256:b", want); err != nil {
			t.Fatal(err)
		}
	}
	earlier := h.begin("sha256:b", api.Ticket{}, "")
	setEnd(epoch.Add(2 * time.Hour))
	secret := h.begin("sha256:b", api.Ticket{Device: true}, "")
	if h.has(earlier) != nil {
		t.Error("a session from before the end date was set remains, and release 0.4 would accept it")
	}
	sum := sha256.Sum256([]byte(secret))
	err := h.store.View(t.Context(), func(tx *store.Tx) error {
		if store.TableOf[api.Session]("session").Get(tx, hex.EncodeToString(sum[:])) != nil {
			t.Error("release 0.4 would find the session")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	setEnd(epoch.Add(time.Hour))
	_, err = h.ExtendSession(t.Context(), secret)
	if !h.has(secret).Expires.Equal(epoch.Add(time.Hour)) || err == nil {
		t.Errorf("the session lasts until %s", h.has(secret).Expires)
	}
	h.now = epoch.Add(time.Hour)
	ended := h.has(secret)
	setEnd(epoch.Add(3 * time.Hour))
	if ended != nil || h.has(secret) != nil {
		t.Error("the session outlasts the end date, or returns with an extension")
	}
}

func TestExtensionRevivesNoCredentials(t *testing.T) {
	h := newHall(t)
	carl := person(t, "carl", "reader")
	extend := func(until time.Time) (accounts []api.Account) {
		t.Helper()
		want := &api.Operator{Name: "bob", Role: "reader", Until: until}
		if _, err := h.SetOperator(t.Context(), store.Actor{}, "sha256:b", want); err != nil {
			t.Fatal(err)
		}
		_, err := h.store.Update(t.Context(), func(tx *store.Tx) error {
			people := []api.Person{{Name: "carl", Key: carl.Key, Role: "reader", Until: until}}
			h.SetFleetOperators(tx, store.Actor{}, people)
			accounts = nil
			for _, key := range []images.Digest{"sha256:b", carl.Fingerprint} {
				accounts = append(accounts, store.Operator(tx, store.Sites().Get(tx, "site"), key).Account())
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return accounts
	}
	first := extend(epoch.Add(time.Hour))
	inTime := extend(epoch.Add(2 * time.Hour))
	h.now = epoch.Add(2 * time.Hour)
	late := extend(epoch.Add(3 * time.Hour))
	for i := range first {
		if inTime[i] != first[i] || late[i] == first[i] {
			t.Errorf("the account %v is %v after an extension in time, and %v after a late one",
				first[i], inTime[i], late[i])
		}
	}
}

// TestRestoreWidensNoRights merges each pair of rights. The result never exceeds the rights before the restore.
func TestRestoreWidensNoRights(t *testing.T) {
	vm := func(digit string) api.GrantedVM {
		return api.GrantedVM{ID: digit + "1111111-0000-0000-0000-000000000000", Name: "till"}
	}
	all := []api.Rights{
		{Role: "operator"}, {Role: "reader"}, {Role: "operator", Until: epoch},
		{Role: "reader", Until: epoch.Add(time.Hour)},
		{Role: api.RoleVMOperator, VMs: []api.GrantedVM{vm("1")}},
		{Role: api.RoleVMOperator, VMs: []api.GrantedVM{vm("2")}, Until: epoch},
	}
	restored := newDesk(t).store
	current := newDesk(t).store
	for _, backup := range all {
		for _, now := range all {
			_, err := current.Update(t.Context(), func(present *store.Tx) error {
				store.SetOperators(present, map[images.Digest]string{"sha256:b": "bob " + now.Encode()})
				_, err := restored.Update(t.Context(), func(tx *store.Tx) error {
					store.SetOperators(tx, map[images.Digest]string{"sha256:b": "bob " + backup.Encode()})
					trust.Merge(tx, present, store.Actor{})
					_, got, _ := trust.OperatorOf(store.Sites().Get(tx, "site"), "sha256:b")
					if got.Validate() != nil || !now.Includes(got) {
						t.Errorf("%s becomes %s with a backup that has %s", now, got, backup)
					}
					return nil
				})
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}
