package enroll_test

import (
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// TestSeedRetires: a seed that makes another first controller tells it whom it follows.
func TestSeedRetires(t *testing.T) {
	root, _ := site(t)
	d := newDesk(t, func(c *enroll.Config) { c.Authority = root })
	pin := images.DigestOf(root.Root().Raw)
	var former []images.Digest
	for i, mac := range []string{"52:54:00:00:00:01", "52:54:00:00:00:02"} {
		key, h := d.enroll([]string{"aaaaaaaa-0000-4000-8000-000000000001", "bbbbbbbb-0000-4000-8000-000000000002"}[i],
			mac)
		if _, err := d.manager.Approve(
			t.Context(), store.Actor{Name: "manager/trust"}, h.ID, &api.Approval{Personality: "controller"},
		); err != nil {
			t.Fatal(err)
		}
		grant, err := d.manager.Await(t.Context(), key.Fingerprint(), 0)
		if err != nil || grant == nil {
			t.Fatal(grant, err)
		}
		a, err := trust.Open(grant, trust.Expect{Root: pin, Key: key.Fingerprint(), Nonce: key.Nonce})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(a.Retired, former) {
			t.Errorf("controller %d follows %v, want %v", i, a.Retired, former)
		}
		former = append(former, trust.Fingerprint(key.Authority.Public()))
	}
}

// TestForgetRetires: whoever has the disk of a controller that was forgotten cannot speak for the site.
func TestForgetRetires(t *testing.T) {
	d := newDesk(t, nil)
	authority := images.DigestOf([]byte("its authority"))
	if _, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
		trust.RegisterAuthority(tx, "h1", authority, nil)
		store.Hosts().Put(tx,
			&api.Host{Schema: 1, ID: "h1", Name: "controller-0", Phase: api.InService, Personality: "controller"})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if err := d.forget("controller-0"); err != nil {
		t.Fatal(err)
	}
	if err := d.store.View(t.Context(), func(tx *store.Tx) error {
		if got := trust.Retired(tx); !slices.Equal(got, []images.Digest{authority}) {
			t.Errorf("retired are %v, want %v", got, authority)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}
