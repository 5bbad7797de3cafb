package trust_test

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// person is somebody with a key.
func person(t *testing.T, name, role string) api.Operator {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return api.Operator{
		Name:        name,
		Role:        role,
		Fingerprint: trust.Fingerprint(key.Public()),
		Key:         trust.ShowKey(&key.PublicKey),
	}
}

// TestWhoMayBeOperator walks a site through its operators: who is added, changed, replaced and removed, and what is
// refused.
func TestWhoMayBeOperator(t *testing.T) {
	d := newDesk(t)
	by := store.Actor{Name: "operator/ann"}
	ann := person(
		t,
		"ann",
		"admin",
	)
	bob := person(
		t,
		"bob",
		"operator",
	)
	otherBob := person(
		t,
		"bob",
		"operator",
	)
	eve := person(
		t,
		"eve",
		"reader",
	)
	with := func(o api.Operator, change func(*api.Operator)) api.Operator { change(&o); return o }
	set := func(o api.Operator) func() error {
		return func() error {
			added, err := d.manager.SetOperator(t.Context(), by, o.Fingerprint, &o)
			if err == nil && o.Key != "" {
				caller := trust.Identify(state(t, added.Certificate), d.root)
				if caller.Kind != "operator" || caller.ID != o.Name || caller.Fingerprint != o.Fingerprint {
					t.Errorf("the certificate of %s is that of %+v", o.Name, caller)
				}
			}
			return err
		}
	}
	remove := func(o api.Operator) func() error {
		return func() error {
			_, err := d.manager.RemoveOperator(t.Context(), by, o.Fingerprint)
			return err
		}
	}
	for _, step := range []struct {
		what string
		do   func() error
		kind api.Kind // of the refusal; empty: it works
		then string   // who there is
	}{
		{"a site without an admin", set(bob), api.Conflict, ""},
		{"the first", set(ann), "", "ann admin"},
		{"another", set(bob), "", "ann admin, bob operator"},
		{"the same again", set(bob), "", "ann admin, bob operator"},
		{"a namesake", set(otherBob), api.Conflict, "ann admin, bob operator"},
		{
			"a namesake in his place", set(with(otherBob, func(o *api.Operator) { o.Replace = true })), "",
			"ann admin, bob operator",
		},
		{"who was replaced", remove(bob), api.NotFound, "ann admin, bob operator"},
		{
			"another role, without the key",
			set(with(otherBob, func(o *api.Operator) {
				o.Key = ""
				o.Role = "reader"
			})), "", "ann admin, bob reader",
		},
		{
			"a stranger without the key", set(with(eve, func(o *api.Operator) { o.Key = "" })), api.Invalid,
			"ann admin, bob reader",
		},
		{
			"another's key", set(with(eve, func(o *api.Operator) { o.Key = ann.Key })), api.Invalid,
			"ann admin, bob reader",
		},
		{
			"no such role", set(with(eve, func(o *api.Operator) { o.Role = "king" })), api.Invalid,
			"ann admin, bob reader",
		},
		{
			"no such name", set(with(eve, func(o *api.Operator) { o.Name = "eve admin" })), api.Invalid,
			"ann admin, bob reader",
		},
		{"the last admin", remove(ann), api.Conflict, "ann admin, bob reader"},
		{
			"the last admin in another role", set(with(ann, func(o *api.Operator) { o.Role = "reader" })), api.Conflict,
			"ann admin, bob reader",
		},
		{
			"a second admin", set(with(eve, func(o *api.Operator) { o.Role = "admin" })), "",
			"ann admin, bob reader, eve admin",
		},
		{"the first admin", remove(ann), "", "bob reader, eve admin"},
	} {
		if err := step.do(); (err == nil) != (step.kind == "") || err != nil && !step.kind.In(err) {
			t.Errorf("%s: %v, want %q", step.what, err, step.kind)
		}
		all, err := d.manager.Operators(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var there []string
		for _, o := range all.Items {
			there = append(there, o.Name+" "+o.Role)
		}
		if got := strings.Join(there, ", "); got != step.then {
			t.Errorf("%s: there are %s, want %s", step.what, got, step.then)
		}
	}
}

// TestNamesWithSpaces: a site may have been founded by somebody with a first name and a last name.
func TestNamesWithSpaces(t *testing.T) {
	site := &api.Site{Operators: map[images.Digest]string{"sha256:1": "Ann Smith admin", "sha256:2": "broken"}}
	if name, role, ok := trust.OperatorOf(site, "sha256:1"); !ok || name != "Ann Smith" || role.Role != "admin" {
		t.Errorf("%q %q %v", name, role, ok)
	}
	for _, key := range []images.Digest{"sha256:2", "sha256:3"} {
		if _, _, ok := trust.OperatorOf(site, key); ok {
			t.Errorf("%s is an operator", key)
		}
	}
}

// FuzzReadKey reads words that people send each other: what is read is a key, and is written as the same word.
func FuzzReadKey(f *testing.F) {
	key, err := certificate.NewKey()
	if err != nil {
		f.Fatal(err)
	}
	word := trust.ShowKey(&key.PublicKey)
	for _, seed := range []string{
		word, " " + word + "\n", word[:len(word)-1], strings.ToLower(word), "roost-key-", "roost-key-AAAA", "",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		public, err := trust.ReadKey(text)
		if err != nil {
			return
		}
		if _, err := public.ECDH(); err != nil {
			t.Errorf("%q is not on the curve", text)
		}
		// a message may have wrapped it
		whole := strings.NewReplacer("\r", "", "\n", "").Replace(strings.TrimSpace(text))
		if trust.ShowKey(public) != whole {
			t.Errorf("%q is written as %s", text, trust.ShowKey(public))
		}
	})
	if again, err := trust.ReadKey(word); err != nil || !again.Equal(&key.PublicKey) {
		f.Errorf("own key: %v", err)
	}
}
