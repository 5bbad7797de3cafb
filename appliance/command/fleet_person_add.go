package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// newPerson holds the arguments of roost fleet person add.
type newPerson struct {
	name, role, key string
	groups          []string
	allGroups       bool
	vms             []string // each SITE/VM
	until           endDate
}

func personAddCommand() *cobra.Command {
	var a newPerson
	c := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a person, or change their role, groups, VMs or end date",
		Long: "Give a person a role at the hub, and in each site of their groups that allows people. You sign the " +
			"new list with your key, so you must be an admin of the charter.\n\n" +
			"With --vm, they get the role vm-operator, as with roost operator add. The hub only connects them to " +
			"the sites of those VMs, which must be connected now.\n\n" + endDateHelp + " A person with an end date " +
			"cannot sign orders. A hub or site of release 0.4 refuses everyone with single VMs or an end date.\n\n" +
			"A lower role, fewer groups, a first end date or another key also retires the credentials which all " +
			"operators of a role share, at each affected site that still has them.",
		Example: "  roost fleet person add bob --role operator --group shops --key roost-key-…\n" +
			"  roost fleet person add carl --vm berlin-1/till --until 2027-01-31 --key roost-key-…",
		Args: cli.Exact(1),
	}
	f := c.Flags()
	f.Var(cli.Choice(&a.role, []string{"admin", "operator", "reader"}), "role", "admin, operator or reader")
	f.StringVar(&a.key, "key", "", "their public key, from roost operator key (default: their present one)")
	f.StringSliceVar(&a.groups, "group", nil, "group of sites; repeat it for several")
	f.BoolVar(&a.allGroups, "all-groups", false, "give the role in all groups")
	f.StringArrayVar(&a.vms, "vm", nil, "limit their access to this SITE/VM; repeat it for several")
	a.until.define(c)
	c.MarkFlagsOneRequired("role", "vm", "until")
	c.MarkFlagsMutuallyExclusive("group", "all-groups", "vm")
	c.RunE = func(c *cobra.Command, args []string) error {
		a.name = args[0]
		if err := a.checkFlags(); err != nil {
			return cli.Usage(c, err)
		}
		return withHub(a.run)(c, args)
	}
	return c
}

func (a *newPerson) checkFlags() (err error) {
	a.role, err = roleOfFlags(a.role, a.vms)
	hasGroups := len(a.groups) > 0 || a.allGroups
	switch {
	case err != nil:
		return err
	case a.role == "" && hasGroups:
		return fmt.Errorf("cannot add %s: groups need --role", a.name)
	case api.RoleRank(a.role) > 0 && !hasGroups:
		return fmt.Errorf("cannot add %s: want --group or --all-groups", a.name)
	}
	for _, text := range a.vms {
		if site, vm, _ := strings.Cut(text, "/"); vm == "" || charter.CheckName("site", site) != nil {
			return fmt.Errorf("cannot use %q as a VM: want SITE/VM, such as berlin-1/till", text)
		}
	}
	return nil
}

func (a *newPerson) run(c *cobra.Command, hub *hubclient.Client, _ []string) error {
	people := hub.Fleet.People.People
	p := api.Person{Name: a.name}
	if i := slices.IndexFunc(people, func(other api.Person) bool { return other.Name == a.name }); i >= 0 {
		p = people[i]
	}
	p.Key = cmp.Or(a.key, p.Key)
	p.Until = a.until.or(p.Until)
	if clashes(p, hub.Fleet.Charter.Admins) {
		return fmt.Errorf("cannot add %s: an admin of the charter has this name or key", p.Name)
	}
	if a.role != "" {
		p.Role = a.role
		p.Groups = a.groups
		p.VMs = nil
	}
	if p.Role == "" {
		return cli.Usage(c, fmt.Errorf("cannot add %s: a new person needs --role or --vm", p.Name))
	}
	for _, text := range a.vms {
		vm, err := findFleetVM(c.Context(), hub, text)
		if err != nil {
			return err
		}
		p.VMs = append(p.VMs, vm)
	}
	if err := checkRights(p.Name, p.Rights()); err != nil {
		return err
	}
	return publishPeople(c, hub, append(withoutPerson(people, p.Name), p), p.Key)
}

// findFleetVM returns the identities of a site and a VM in the form SITE/VM. Neither depends on the hub's word.
func findFleetVM(ctx context.Context, hub *hubclient.Client, text string) (api.FleetVM, error) {
	name, ref, _ := strings.Cut(text, "/")
	own, err := hub.Site(ctx, name)
	if err != nil {
		return api.FleetVM{}, err
	}
	id, err := trust.RootFingerprint(own.Root)
	if err != nil {
		return api.FleetVM{}, err
	}
	site, err := own.Client()
	if err != nil {
		return api.FleetVM{}, err
	}
	defer site.Close()
	vm, err := findGrantedVM(ctx, site, ref)
	return api.FleetVM{Site: id.Hex(), SiteName: name, GrantedVM: vm}, err
}
