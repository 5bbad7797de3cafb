package trust_test

import (
	"slices"
	"testing"

	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// TestRetired: what makes an authority retired is that its host gets another one, is forgotten, or is followed by
// another first controller; and it stays so.
func TestRetired(t *testing.T) {
	d := newDesk(t)
	now := func(what string, want ...images.Digest) {
		t.Helper()
		err := d.store.View(t.Context(), func(tx *store.Tx) error {
			if got := trust.Retired(tx); !slices.Equal(got, want) {
				t.Errorf("%s: retired are %v, want %v", what, got, want)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	appoint := func(host string, authority images.Digest, retired ...images.Digest) {
		t.Helper()
		if _, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
			trust.RegisterAuthority(tx, host, authority, retired)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	a := images.DigestOf(
		[]byte("0"),
	)
	b := images.DigestOf(
		[]byte("1"),
	)
	c := images.DigestOf(
		[]byte("2"),
	)
	e := images.DigestOf(
		[]byte("3"),
	)
	sorted := func(list ...images.Digest) []images.Digest { slices.Sort(list); return list }
	appoint("h1", a)
	appoint("h1", a)
	now("the first start and the second")
	appoint("h1", b)
	now("installed anew", a)
	appoint("h1", a)
	now("the former disk on the new store", a)
	appoint("h2", c, e)
	now("another controller, whose seed knew an older one", sorted(a, e)...)

	if _, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
		trust.Retire(tx, "h1")
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	now("its host left", sorted(a, b, e)...)
}
