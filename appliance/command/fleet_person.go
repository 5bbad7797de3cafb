package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
)

func fleetPersonCommand() *cobra.Command {
	list := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the fleet's people", Args: cli.Exact(0)}
	format := cli.WideFlag(list)
	list.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
		return peopleTable(hub.Fleet).Print(c.OutOrStdout(), *format)
	})
	remove := &cobra.Command{
		Use:     "remove NAME",
		Aliases: []string{"rm"},
		Short:   "Remove a person from the hub and from all sites",
		Long: "Remove a person. Connected sites end their access within seconds, and silent ones when they connect. " +
			"An admin of the charter is removed with roost hub charter.\n\n" +
			"Each of their sites that still has credentials which all operators of a role share also retires those.",
		Args: cli.Exact(1),
		RunE: withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
			signed := slices.Concat(hub.Fleet.People.People, hub.Fleet.Outdated)
			if len(withoutPerson(signed, args[0])) == len(signed) {
				return fmt.Errorf("cannot remove %s: the list of people has no such name; roost hub charter removes "+
					"an admin of the charter", args[0])
			}
			return publishPeople(c, hub, withoutPerson(hub.Fleet.People.People, args[0]))
		}),
	}
	c := cli.Noun("person", "Manage who has access to the hub and its sites", list, personAddCommand(), remove)
	c.Aliases = []string{"operator"}
	return c
}

// clashes reports whether one of others has the name or the key of a person.
func clashes(p api.Person, others []api.Person) bool {
	return slices.ContainsFunc(others, func(o api.Person) bool { return o.Name == p.Name || o.Key == p.Key })
}

func withoutPerson(people []api.Person, name string) []api.Person {
	return slices.DeleteFunc(slices.Clone(people), func(p api.Person) bool { return p.Name == name })
}

// publishPeople prints the entire list, so that the signer sees what they have signed.
func publishPeople(c *cobra.Command, hub *hubclient.Client, people []api.Person, renew ...string) error {
	announceFleetRetirement(c, hub.Fleet, hub.Fleet.Charter, people)
	if err := hub.Publish(c.Context(), hub.Fleet, people, renew...); err != nil {
		return err
	}
	return cmp.Or(saveLogin(hub.Fleet), peopleTable(hub.Fleet).Print(c.OutOrStdout(), "table"))
}

// warnOutdated reports the entries that the hub's list of people has brought back.
func warnOutdated(c *cobra.Command, f *charter.Fleet) {
	for _, p := range f.Outdated {
		fmt.Fprintf(c.ErrOrStderr(), "Warning: the list of people undoes a removal or change of %s, which sites may "+
			"have missed. An admin must repeat it with roost fleet person remove or add.\n", p.Name)
	}
}

func peopleTable(f *charter.Fleet) cli.Table {
	people := f.Everyone()
	t := cli.Table{Head: []string{"NAME", "ROLE", "GROUPS", "VMS", "UNTIL", "KEY"}, Wide: []string{"KEY"}}
	t.Value = people
	for i, p := range people {
		groups := cmp.Or(strings.Join(p.Groups, ","), "all")
		if p.Role == api.RoleVMOperator {
			groups = "-"
		}
		if i < len(f.Charter.Admins) {
			p.Role += " (charter)"
		}
		t.Rows = append(t.Rows, []string{
			p.Name, p.Role, groups, dash(strings.Join(p.VMNames(), ",")),
			endDateCell(p.Until, p.Rights().EndedAt(time.Now())), p.Key,
		})
	}
	return t
}
