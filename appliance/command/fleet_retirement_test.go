package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/charter"
	"roost/appliance/trust"
)

func TestLeaveAnnouncesRetirement(t *testing.T) {
	for operator, want := range map[string]bool{
		`"name": "fleet:bob", "retiresShared": true`: true,
		`"name": "bob", "retiresShared": true`:       false,
		`"name": "fleet:bob"`:                        false,
	} {
		s := newEarlierSite(t, release04)
		s.responses["/v1/site/operators"] = `{"items": [{"role": "reader", ` + operator + `}]}`
		_, notes, err := s.execute(siteLeaveCommand(), "--yes")
		if err != nil || strings.Contains(notes, api.RetirementEffect) != want {
			t.Errorf("%s: %v\n%s", operator, err, notes)
		}
	}
}

func TestMembershipAnnouncesRetirement(t *testing.T) {
	s := newEarlierSite(t, release04)
	key, err := certificate.NewKey()
	s.check(err)
	s.responses["/v1/site/operators"] = fmt.Sprintf(
		`{"items": [{"name": "fleet:bob", "role": "operator", "fingerprint": %q, "retiresShared": true}]}`,
		trust.Fingerprint(&key.PublicKey))
	site, err := s.own.Client()
	s.check(err)
	defer site.Close()
	for _, test := range []struct {
		role, allow, group string
		want               bool
	}{
		{"operator", api.AllowPeople, "shops", false},
		{"admin", api.AllowPeople, "shops", false},
		{"reader", api.AllowPeople, "shops", true},
		{"operator", api.AllowReach, "shops", true},
		{"operator", api.AllowPeople, "labs", true},
	} {
		bob := api.Person{Name: "bob", Key: trust.ShowKey(&key.PublicKey), Role: test.role, Groups: []string{"shops"}}
		f := &charter.Fleet{People: api.People{People: []api.Person{bob}}}
		var notes strings.Builder
		c := &cobra.Command{}
		c.SetContext(t.Context())
		c.SetErr(&notes)
		got := announceRetirement(c, site, peopleAt(f, &api.FleetMembership{Allow: []string{test.allow}}, test.group))
		if got != test.want || strings.Contains(notes.String(), api.RetirementEffect) != test.want {
			t.Errorf("%+v: got %t, %q", test, got, &notes)
		}
	}
}

func TestFleetAnnouncesRetirement(t *testing.T) {
	bob := func(key, role string, groups ...string) []api.Person {
		return []api.Person{{Name: "bob", Key: key, Role: role, Groups: groups}}
	}
	admins := api.Charter{Admins: []api.Person{{Name: "ann", Key: "a", Role: "admin"}}}
	f := &charter.Fleet{Charter: admins, People: api.People{People: bob("b", "operator", "shops", "labs")}}
	for name, test := range map[string]struct {
		charter api.Charter
		people  []api.Person
		loses   string
	}{
		"no change":     {admins, f.People.People, ""},
		"more access":   {admins, bob("b", "admin"), ""},
		"removal":       {admins, nil, "bob"},
		"lower role":    {admins, bob("b", "reader"), "bob"},
		"fewer groups":  {admins, bob("b", "admin", "shops"), "bob"},
		"another key":   {admins, bob("c", "admin"), "bob"},
		"removed admin": {api.Charter{}, f.People.People, "ann"},
	} {
		var notes strings.Builder
		c := &cobra.Command{}
		c.SetErr(&notes)
		announceFleetRetirement(c, f, test.charter, test.people)
		if got := notes.String(); (got != "") != (test.loses != "") || got != "" && !strings.Contains(got, test.loses) {
			t.Errorf("%s: %q", name, got)
		}
	}
}
