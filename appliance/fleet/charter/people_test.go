package charter_test

import (
	"crypto/ecdsa"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/charter"
	"roost/appliance/trust"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newPerson(name string) api.Person {
	return api.Person{Name: name, Key: trust.ShowKey(&must(certificate.NewKey()).PublicKey), Role: "reader"}
}

// signer has one key, which is both the fleet key and that of the admin. It uses each serial once.
type signer struct {
	key    *ecdsa.PrivateKey
	serial int64
}

func newFleet() (*signer, *charter.Fleet) {
	s := &signer{key: must(certificate.NewKey())}
	return s, must(charter.Open(trust.ShowKey(&s.key.PublicKey), s.charter()))
}

func (s *signer) charter() api.FleetDocuments {
	s.serial++
	key := trust.ShowKey(&s.key.PublicKey)
	return api.FleetDocuments{Charter: must(charter.Sign(&api.Charter{
		DocumentHeader: api.DocumentHeader{Fleet: key, Version: api.DocumentVersion{Charter: s.serial}},
		Name:           "test", URLs: []string{"https://hub.example"}, HubKey: key,
		Admins: []api.Person{{Name: "ann", Key: key, Role: "admin"}},
	}, s.key))}
}

func (s *signer) next(base *charter.Fleet, people []api.Person, renew ...string) *api.People {
	s.serial++
	header := base.Charter.DocumentHeader
	header.Version.Serial = s.serial
	return base.NextPeople(header, people, renew...)
}

func (s *signer) sign(list *api.People) api.FleetDocuments {
	return api.FleetDocuments{People: must(charter.Sign(list, s.key))}
}

// TestForkedLists lets admins edit any earlier list, also across charters. A site that receives all lists never grants
// anything but a person's last change, and grants that whenever the newest list has it.
func TestForkedLists(t *testing.T) {
	people := []api.Person{newPerson("bob"), newPerson("carol"), newPerson("dave")}
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		s, site := newFleet()
		history := []*charter.Fleet{site}
		last := map[string]string{}
		for step := range 30 {
			if random.IntN(10) == 0 {
				site = must(site.With(s.charter()))
			}
			base := must(history[random.IntN(len(history))].With(api.FleetDocuments{Charter: site.Documents.Charter}))
			p := people[random.IntN(len(people))]
			list := slices.Clone(base.People.People)
			list = slices.DeleteFunc(list, func(q api.Person) bool { return q.Key == p.Key })
			var renew []string
			last[p.Key] = ""
			if base.Person(p.Key) == nil || random.IntN(2) == 0 {
				p.Role = []string{"reader", "admin"}[random.IntN(2)]
				list = append(list, p)
				renew = []string{p.Key}
				last[p.Key] = p.Role
			}
			d := s.sign(s.next(base, list, renew...))
			history = append(history, must(base.With(d)))
			site = must(site.With(d))
			site = must(charter.Open(site.Charter.Fleet, site.Documents)).Remember(site.Changes) // as after a restart
			for _, q := range site.People.People {
				if q.Role != last[q.Key] {
					t.Fatalf("seed %d, step %d: %s is %s, want %q", seed, step, q.Name, q.Role, last[q.Key])
				}
			}
			if renew != nil && site.Person(p.Key) == nil {
				t.Fatalf("seed %d, step %d: %s was added, but has no access", seed, step, p.Name)
			}
			if base.Changes[people[0].Key] == site.Changes[people[0].Key] && base.Person(people[0].Key) != nil &&
				site.Person(people[0].Key) == nil {
				t.Fatalf("seed %d, step %d: bob has lost his access without a change", seed, step)
			}
		}
	}
}

// TestChangesLimit checks that a removal works at the limit, and that the oldest entry keeps its access.
func TestChangesLimit(t *testing.T) {
	s, f := newFleet()
	bob := newPerson("bob")
	mallory := newPerson("mallory")
	f = must(f.With(s.sign(s.next(f, []api.Person{bob, mallory}))))
	full := s.next(f, f.People.People)
	full.Changes = api.KeyChanges{}
	for i := range 1000 {
		full.Changes[fmt.Sprint(i)] = full.Version
	}
	f = must(f.With(s.sign(full)))
	stale := f
	f = must(f.With(s.sign(s.next(f, []api.Person{bob}))))
	f = must(f.With(s.sign(s.next(stale, stale.People.People))))
	if len(f.Changes) != 1000 || f.Person(bob.Key) == nil || f.Person(mallory.Key) != nil {
		t.Errorf("got %d changes, and %+v", len(f.Changes), f.People.People)
	}
	tooMany := s.next(f, nil)
	ahead := s.next(f, nil)
	tooMany.Changes["more"] = tooMany.Version
	ahead.Changes[bob.Key] = api.DocumentVersion{Charter: s.serial}
	for want, list := range map[string]*api.People{"the limit is 1000": tooMany, "newer than the list": ahead} {
		if _, err := f.With(s.sign(list)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
