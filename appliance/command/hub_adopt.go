package command

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// signedByAdmins is what an admin signs again with a charter.
type signedByAdmins struct {
	people     []api.Person
	admissions []api.Admission
	sites      []api.FleetSite // all sites, as the hub lists them
	// void names the documents whose signer is no admin, by the signer's key. Anyone may have made them, including the
	// hub, so only the user can decide to adopt them.
	void map[string][]string
}

// findSigned returns the people, and the admissions whose signer is not an admin of the next charter. It takes only
// what the admins of either charter have signed, or the keys in adopt.
func findSigned(c *cobra.Command, hub *hubclient.Client, next api.Charter, adopt []string) (*signedByAdmins, error) {
	var offered api.FleetDocuments
	var reading errgroup.Group
	reading.Go(func() error { return hub.Do(c.Context(), http.MethodGet, "/v1/documents", nil, &offered) })
	sites, err := hubclient.ListAdmitted(c.Context(), hub, "")
	if err := cmp.Or(reading.Wait(), err); err != nil {
		return nil, err
	}
	adopt = slices.Clone(adopt)
	for _, admin := range next.Admins {
		adopt = append(adopt, admin.Key)
	}
	out := &signedByAdmins{sites: sites, void: map[string][]string{}}
	f := hub.Fleet.Trusting(adopt, offered.People)
	if list := offered.People; f.People.Fleet == "" && len(charter.Content[api.People](list).People) > 0 {
		out.void[list.Key] = []string{"the list of people (lost with the next one)"}
	}
	for _, site := range sites {
		signed := site.Documents.Admission
		if signed == nil || charter.IsAdmin(next, signed.Key) {
			continue
		}
		switch a, err := f.Admission(signed, api.DocumentVersion{}); {
		case err != nil:
			out.void[signed.Key] = append(out.void[signed.Key], "site "+site.Name)
		case a.Name == site.Name:
			out.admissions = append(out.admissions, *a)
		}
	}
	// An entry with the name or key of an admin is not shown, and would take effect when that admin is removed.
	out.people = slices.DeleteFunc(slices.Clone(f.People.People), func(p api.Person) bool {
		return clashes(p, hub.Fleet.Charter.Admins) || clashes(p, next.Admins) || slices.Contains(adopt, p.Key)
	})
	return out, nil
}

func (s *signedByAdmins) warnOfVoid(c *cobra.Command) {
	for _, key := range slices.Sorted(maps.Keys(s.void)) {
		if _, err := trust.ReadKey(key); err != nil { // the hub must not write a command
			continue
		}
		fmt.Fprintf(c.ErrOrStderr(), "Warning: void, because the signer is not an admin: %s. If you know the "+
			"signer's key as a former admin's, run: roost hub charter --adopt %s\n",
			cli.Printable(display.SomeNames(s.void[key])), key)
	}
}

// signAgain signs the admissions, and then publishes the people with the charter of next.
func (s *signedByAdmins) signAgain(c *cobra.Command, hub *hubclient.Client, next *charter.Fleet) error {
	conflicts := make([]error, len(s.admissions))
	group, ctx := errgroup.WithContext(c.Context())
	group.SetLimit(maxConcurrentSites)
	for i, a := range s.admissions {
		group.Go(func() error {
			_, err := hub.Admit(ctx, a, a.Version)
			if !api.Conflict.In(err) {
				return err
			}
			// The highest serial has no successor under the present charter, and must not prevent its signer's removal.
			conflicts[i] = err
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for i, err := range conflicts {
		if err != nil {
			fmt.Fprintf(c.ErrOrStderr(), "Warning: run roost site join for site %s: %s\n", s.admissions[i].Name,
				cli.Printable(err.Error()))
		}
	}
	return hub.Publish(c.Context(), next, s.people)
}

// showSigned prints the URLs and admins of a charter, and the people and admissions that are signed with it.
func showSigned(c *cobra.Command, next api.Charter, people []api.Person, admissions []api.Admission) error {
	w := c.ErrOrStderr()
	fmt.Fprintf(w, "To be signed for fleet %s at %s:\n", next.Name, cli.Printable(strings.Join(next.URLs, ", ")))
	err := peopleTable(&charter.Fleet{Charter: next, People: api.People{People: people}}).Print(w, "wide")
	if err != nil || len(admissions) == 0 {
		return err
	}
	t := cli.Table{Head: []string{"SITE", "GROUP", "RETIRED CONTROLLERS", "ID"}}
	for _, a := range admissions {
		t.Rows = append(t.Rows, []string{a.Name, a.Group, fmt.Sprint(len(a.Retired)), a.Site})
	}
	return t.Print(w, "table")
}
