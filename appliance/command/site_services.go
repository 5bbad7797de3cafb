package command

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/cli"
)

// printServices prints the placement, the state of each service, the operations in progress and the next steps.
func printServices(w io.Writer, status *api.SiteServices) error {
	if len(status.Services) < 2 { // the lines on the controllers cover the site's API
		return printTables(w, operationsTable(status.Operations))
	}
	err := printTables(w, rolesTable(status), servicesTable(status.Services), operationsTable(status.Operations))
	for _, s := range status.Services {
		if s.Encryption != (api.CephEncryption{}) {
			fmt.Fprintf(w, "\n%s\n", s.Encryption.Describe())
		}
	}
	steps := api.NextSteps(status.Services)
	if len(steps) > 0 {
		fmt.Fprintln(w, "\nNext steps:")
	}
	for _, step := range steps {
		fmt.Fprintf(w, "- %s (%s).\n", step.Remedy, strings.Join(step.Reasons, "; "))
		if step.Next != "" {
			fmt.Fprintf(w, "    %s\n", step.Next)
		}
	}
	return err
}

// printTables prints the tables that have rows, each after an empty line.
func printTables(w io.Writer, tables ...cli.Table) error {
	for _, t := range tables {
		if len(t.Rows) == 0 {
			continue
		}
		fmt.Fprintln(w)
		if err := t.Print(w, "table"); err != nil {
			return err
		}
	}
	return nil
}

// rolesTable lists the hosts of each role, for the components that the site runs.
func rolesTable(status *api.SiteServices) cli.Table {
	t := cli.Table{Head: []string{"ROLE", "HOSTS"}}
	for _, d := range api.Descriptors() {
		runs := slices.ContainsFunc(status.Services, func(s api.Service) bool { return s.Component == d.Family })
		if !runs || status.Placement == nil {
			continue
		}
		for _, role := range d.Roles {
			var hosts []string
			for _, in := range role.Instances(status.Placement) {
				hosts = append(hosts, in.Name)
				if in.State != api.Joined {
					hosts[len(hosts)-1] += " (" + string(in.State) + ")"
				}
			}
			slices.Sort(hosts)
			t.Rows = append(t.Rows, []string{d.Title + " " + role.Title, cmp.Or(strings.Join(hosts, ", "), "none")})
		}
	}
	return t
}

func servicesTable(services []api.Service) cli.Table {
	t := cli.Table{Head: []string{"SERVICE", "STATE", "LOSS OF A HOST"}}
	for _, s := range services {
		t.Rows = append(t.Rows, []string{s.Title, string(s.State), s.Risk()})
	}
	return t
}

func operationsTable(operations []api.Operation) cli.Table {
	t := cli.Table{Head: []string{"OPERATION", "SUBJECT", "STEP", "PROGRESS", "BLOCKER"}}
	for _, o := range operations {
		progress := "-"
		if o.Progress > 0 {
			progress = fmt.Sprintf("%d %%", o.Progress)
		}
		t.Rows = append(t.Rows, []string{o.Kind, o.Subject, o.Step, progress, cmp.Or(o.Blocker, "-")})
	}
	return t
}
