package control

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/fleet/charter"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// TestFormerControllerHasNoMembership checks which copies of the store keep a controller from its diagnostic link.
func TestFormerControllerHasNoMembership(t *testing.T) {
	t.Parallel()
	key := newKey(t)
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	own := []images.Digest{root.Fingerprint()}
	replaced := &fleet.Record{Schema: 1}
	replaced.Documents.Admission, err = charter.Sign(&api.Admission{Retired: own}, key)
	if err != nil {
		t.Fatal(err)
	}
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	self := &api.Host{Schema: 1, ID: "a", Name: "controller-a"}
	c := &Control{core: core{store: s, config: Config{Authority: root, Self: self}}}
	for _, step := range []struct {
		name   string
		change func(*store.Tx)
	}{
		{"member", func(*store.Tx) {}},
		{"left", func(tx *store.Tx) { memberships().Delete(tx, membershipKind) }},
		{"removed", func(tx *store.Tx) { store.Hosts().Delete(tx, self.ID) }},
		{"replaced", func(tx *store.Tx) { memberships().PutAs(tx, membershipKind, replaced) }},
		{"retired", func(tx *store.Tx) { trust.RegisterAuthority(tx, self.ID, images.DigestOf(nil), own) }},
	} {
		_, err := s.Update(t.Context(), func(tx *store.Tx) error {
			store.Hosts().Put(tx, self)
			memberships().PutAs(tx, membershipKind, &fleet.Record{Schema: 1})
			step.change(tx)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if r, _, err := c.localMembership(t.Context()); err != nil || (r != nil) != (step.name == "member") {
			t.Errorf("%s: the membership is %+v: %v", step.name, r, err)
		}
	}
}
