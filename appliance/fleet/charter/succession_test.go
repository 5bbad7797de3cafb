package charter_test

import (
	"crypto/ecdsa"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/charter"
	"roost/appliance/trust"
)

// TestSuccession offers charters to readers that have, and have not, seen the replacement of the fleet key.
func TestSuccession(t *testing.T) {
	newKey := func() *ecdsa.PrivateKey { return must(certificate.NewKey()) }
	show := func(key *ecdsa.PrivateKey) string { return trust.ShowKey(&key.PublicKey) }
	first := newKey()
	spare := newKey()
	second := newKey()
	thief := newKey()
	admin := newKey()
	type change = func(*api.Charter) error
	sign := func(c api.Charter, key *ecdsa.PrivateKey, serial int64, changes ...change) api.FleetDocuments {
		for _, change := range changes {
			if err := change(&c); err != nil {
				t.Fatal(err)
			}
		}
		c.Fleet = show(key)
		c.Version = api.DocumentVersion{Charter: serial, Serial: serial}
		return api.FleetDocuments{Charter: must(charter.Sign(&c, key))}
	}
	replace := func(from, to *ecdsa.PrivateKey) func(*api.Charter) error {
		return func(c *api.Charter) error { return charter.ReplaceKey(c, from, &to.PublicKey) }
	}
	useSpare := func(c *api.Charter) error { return charter.UseKey(c, &spare.PublicKey) }
	silent := must(charter.Open(show(first), sign(api.Charter{
		Name: "shops", URLs: []string{"https://hub.example"}, HubKey: show(newKey()),
		Admins: []api.Person{{Name: "ann", Key: show(admin), Role: "admin"}},
	}, first, 1)))
	prepared := must(silent.With(sign(silent.Charter, first, 2, func(c *api.Charter) error {
		return charter.NameSpare(c, first, &spare.PublicKey)
	})))
	replaced := must(prepared.With(sign(prepared.Charter, second, 3, replace(first, second))))
	stolenChain := replaced.Charter
	brokenChain := replaced.Charter
	brokenChain.Successions = slices.Concat(brokenChain.Successions,
		[]api.SignedDocument{*must(charter.Sign(&api.Succession{Next: show(thief)}, first))})
	forged := silent.Charter
	forged.Successions = []api.SignedDocument{*must(charter.Sign(&api.Succession{Next: show(thief)}, thief))}
	forged.Successions[0].Key = show(first)

	for _, test := range []struct {
		name     string
		reader   *charter.Fleet
		offered  api.FleetDocuments
		accepted bool
	}{
		{"the spare, which the reader has not seen", silent, sign(prepared.Charter, spare, 9, useSpare), true},
		{"two replacements", silent, sign(replaced.Charter, thief, 9, replace(second, thief)), true},
		{"a forged succession", silent, sign(forged, thief, 9), false},
		{"the public chain with another key", silent, sign(stolenChain, thief, 9), false},
		{"the old key", replaced, sign(prepared.Charter, first, 9), false},
		{"a successor of the old key", replaced, sign(prepared.Charter, thief, 9, replace(first, thief)), false},
		{"that successor after the real chain", replaced, sign(brokenChain, thief, 9), false},
		{"the old spare", replaced, sign(prepared.Charter, spare, 9, useSpare), false},
		{"a replay", replaced, prepared.Documents, false},
		{"an older version", replaced, sign(replaced.Charter, second, 2), false},
		{"a return to the old key", replaced, sign(replaced.Charter, first, 9, replace(second, first)), false},
	} {
		if _, err := test.reader.With(test.offered); (err == nil) != test.accepted {
			t.Errorf("%s: %v", test.name, err)
		}
	}
	people := must(charter.Sign(&api.People{DocumentHeader: api.DocumentHeader{
		Fleet: show(first), Version: api.DocumentVersion{Charter: 1, Serial: 1},
	}}, admin))
	if _, err := replaced.With(api.FleetDocuments{People: people}); err != nil {
		t.Errorf("a document from the time of the old key: %v", err)
	}
}
