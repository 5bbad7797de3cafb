package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command/display"
	"roost/appliance/fleet/charter"
	"roost/appliance/trust"
)

// A change in a fleet that reduces someone's access to a site also retires that site's shared credentials. The
// functions of this file state that on the standard error, because the output may be JSON. They never prevent it.

// announceRetirement reports whether a site retires its shared credentials when its operators from the fleet become
// next, and prints the effect if so.
func announceRetirement(c *cobra.Command, site *client.Client, next []api.Person) bool {
	operators, err := site.Operators(c.Context())
	if err != nil {
		fmt.Fprintln(c.ErrOrStderr(), "If the site still has them and anyone loses access, "+retirementNotice)
		return true
	}
	retires := slices.ContainsFunc(operators, func(o api.Operator) bool {
		return o.RetiresShared && strings.HasPrefix(o.Name, api.FleetOperatorPrefix) && !keepsRole(o, next)
	})
	if retires {
		fmt.Fprintln(c.ErrOrStderr(), "With this change, "+retirementNotice)
	}
	return retires
}

// keepsRole reports whether one of the people has an operator's key, and at least their rights.
func keepsRole(o api.Operator, people []api.Person) bool {
	return slices.ContainsFunc(people, func(p api.Person) bool {
		key, err := trust.ReadKey(p.Key)
		return err == nil && trust.Fingerprint(key) == o.Fingerprint && p.Rights().Includes(o.Rights())
	})
}

// peopleAt returns the people of a fleet who are operators of a site with the given membership and group.
func peopleAt(f *charter.Fleet, m *api.FleetMembership, group string) []api.Person {
	if !m.Allows(api.AllowPeople) {
		return nil
	}
	return slices.DeleteFunc(f.Everyone(), func(p api.Person) bool { return !p.Covers(group) })
}

// announceFleetRetirement prints the effect on the sites, if the next charter and people reduce anyone's access. The
// hub has no record of which sites still have shared credentials.
func announceFleetRetirement(c *cobra.Command, f *charter.Fleet, next api.Charter, people []api.Person) {
	after := (&charter.Fleet{Charter: next, People: api.People{People: people}}).Everyone()
	var names []string
	for _, was := range slices.Concat(f.Everyone(), f.Outdated) {
		keepsAccess := func(p api.Person) bool {
			return p.Key == was.Key && p.Rights().Includes(was.Rights()) && p.CoversAll(was.Groups)
		}
		if was.Rights().IsLimited() { // they cannot have shared credentials
			continue
		}
		if !slices.ContainsFunc(after, keepsAccess) && !slices.Contains(names, was.Name) {
			names = append(names, was.Name)
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "This change reduces the access of %s. At each affected site that still has "+
			"them, %s\n", display.SomeNames(names), retirementNotice)
	}
}
