package hub_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

const tillID = "11111111-0000-0000-0000-000000000000"

func contractor(key, site string, until time.Time) api.Person {
	till := api.FleetVM{Site: site, SiteName: "shop", GrantedVM: api.GrantedVM{ID: tillID, Name: "till"}}
	return api.Person{Name: "carl", Key: key, Role: api.RoleVMOperator, VMs: []api.FleetVM{till}, Until: until}
}

// TestStolenHubWidensNoGrant offers a site lists of people with more VMs, a higher role or a later end date.
func TestStolenHubWidensNoGrant(t *testing.T) {
	t.Parallel()
	f, desired := mockHub(t)
	site := must(f.NewSite(t.Context(), "shop", "shops", api.ReleaseRef{Name: "edge", Version: "2.0"}))
	key := must(certificate.NewKey())
	carl := contractor(trust.ShowKey(&key.PublicKey), site.ID, time.Date(2040, 2, 1, 0, 0, 0, 0, time.UTC))
	list := func(serial int64, p api.Person) *api.People {
		return f.Charter.NextPeople(f.Charter.Header(api.DocumentVersion{}, time.Unix(serial, 0)), []api.Person{p})
	}
	signed := must(charter.Sign(list(10, carl), f.Admin))
	order := f.order(f.Admin, site, 10, `{}`)
	must(site.Manager.ApplyOrder(t.Context(), fleet.Actor{}, &api.FleetDocuments{People: signed, Order: &order}))
	site.Start()
	t.Cleanup(site.Stop)

	edited := func(old, next string) *api.SignedDocument {
		out := *must(charter.Sign(list(20, carl), f.Admin))
		out.Document = bytes.Replace(out.Document, []byte(old), []byte(next), 1)
		return &out
	}
	later := carl
	later.Until = carl.Until.AddDate(1, 0, 0)
	for _, test := range []struct {
		want   string
		people *api.SignedDocument
	}{
		{"its signature is missing or wrong", edited("2040-", "2041-")},
		{"its signature is missing or wrong", edited(tillID, "2"+tillID[1:])},
		{"its signature is missing or wrong", edited(api.RoleVMOperator, "operator")},
		{"its signer is not an admin", must(charter.Sign(list(20, later), f.HubKey))},
		{"its signer is not an admin", must(charter.Sign(list(20, later), key))},
		{"it is not newer", must(charter.Sign(list(9, later), f.Admin))}, // from before an admin shortened it
	} {
		for _, want := range []string{test.want, ""} {
			var d api.Desired
			if want != "" {
				d.Documents.People = test.people
			}
			desired <- d
			await(t, "problem "+want, func() (string, bool) {
				got := site.State().Problems["hub-request-refused"]
				return got, strings.Contains(got, want) && (got == "") == (want == "")
			})
		}
	}
	if got := site.Record().Operators(); len(got) != 2 || !reflect.DeepEqual(got[1], carl) {
		t.Errorf("the site has the operators %+v", got)
	}
}

// TestLimitedPeopleInList: release 0.4 reads only the field people, and would ignore limits there.
func TestLimitedPeopleInList(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	site := must(f.NewSite(t.Context(), "shop", "shops", api.ReleaseRef{Name: "edge", Version: "2.0"}))
	key := must(certificate.NewKey())
	until := time.Date(2040, 2, 1, 0, 0, 0, 0, time.UTC)
	bob := api.Person{Name: "bob", Key: trust.ShowKey(&key.PublicKey), Role: "operator", Until: until}
	carl := contractor(f.Charter.Charter.HubKey, site.ID, time.Time{})
	header := f.Charter.Header(api.DocumentVersion{}, time.Now())
	accept := func(list *api.People) (*charter.Fleet, error) {
		return f.Charter.With(api.FleetDocuments{People: must(charter.Sign(list, f.Admin))})
	}
	next := must(accept(f.Charter.NextPeople(header, []api.Person{bob, carl})))
	var released struct{ People []api.Person }
	check(t, json.Unmarshal(next.Documents.People.Document, &released))
	if len(released.People) > 0 || len(next.People.People) != 2 {
		t.Errorf("release 0.4 reads %+v, and this one %+v", released.People, next.People.People)
	}
	if people := next.PeopleAt(strings.Repeat("0", 64), "shops"); len(people) != 2 || people[1].Name != "bob" {
		t.Errorf("another site has the operators %+v", people)
	}
	order := f.order(key, site, 10, `{}`)
	if _, _, err := next.Order(&order, site.Record().Admission(), api.DocumentVersion{}); err == nil ||
		!strings.Contains(err.Error(), "has an end date") {
		t.Errorf("an order of a person with an end date: %v", err)
	}
	admin := bob
	admin.Role = "admin"
	grouped := carl
	grouped.Groups = []string{"shops"}
	for want, list := range map[string]*api.People{
		"would ignore them":       {DocumentHeader: header, People: []api.Person{bob}},
		"cannot have an end date": {DocumentHeader: header, Limited: []api.Person{admin}},
		"has no groups":           {DocumentHeader: header, Limited: []api.Person{grouped}},
	} {
		if _, err := accept(list); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// TestEndDateAtHub moves the hub's clock beyond the end date of a person who has an open call.
func TestEndDateAtHub(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := must(f.NewSite(t.Context(), "shop", "shops", f.first))
	defer must(site.Serve(http.NotFoundHandler())).Close()
	site.Start()
	t.Cleanup(site.Stop)
	await(t, "the link", func() (string, bool) {
		shown, _ := hubclient.Get[api.FleetSite](t.Context(), f.admin, hubclient.SitePath("shop"))
		return shown.State, shown.State == api.SiteConnected
	})
	key := must(certificate.NewKey())
	carl := contractor(trust.ShowKey(&key.PublicKey), site.ID, time.Now().Add(time.Hour))
	check(t, f.admin.Publish(t.Context(), f.admin.Fleet, []api.Person{carl}))
	hub := f.connect(key)
	call := must(must(hub.Site(t.Context(), "shop")).Call(t.Context(), "api"))
	defer call.Close()
	f.ahead.Store(int64(time.Hour))
	io.Copy(io.Discard, call) // it returns when the hub ends the call
	if _, err := hub.Site(t.Context(), "shop"); !api.CodeAccessEnded.In(err) {
		t.Errorf("after the end date: %v", err)
	}
}
