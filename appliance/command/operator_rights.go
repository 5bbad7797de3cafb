package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

// endDate is the flag --until.
type endDate struct {
	isSet bool
	until time.Time // zero: never
}

const endDateHelp = "--until ends access at a time, such as 2027-01-31T17:00, or at the end of a day, such as " +
	"2027-01-31. Both are in this computer's time zone. To extend access, repeat the command with only --until; " +
	"--until never removes the end date. An admin cannot have one."

func (d *endDate) define(c *cobra.Command) {
	c.Flags().Var(d, "until", "last day or end time of their access, or never (default: their present end date)")
}

func (d *endDate) Type() string { return "date" }

func (d *endDate) String() string {
	if d.until.IsZero() {
		return ""
	}
	return d.until.Format(time.RFC3339)
}

func (d *endDate) Set(text string) (err error) {
	*d = endDate{isSet: true}
	if text != "never" {
		d.until, err = api.ParseUntil(text, time.Now())
	}
	return err
}

// or returns the end date of the flag, or else the present one.
func (d *endDate) or(present time.Time) time.Time {
	if d.isSet {
		return d.until
	}
	return present
}

// roleOfFlags returns the role that the flags --role and --vm select, or "" without them.
func roleOfFlags(role string, vms []string) (string, error) {
	switch {
	case len(vms) == 0:
		return role, nil
	case role != "" && role != "operator":
		return "", errors.New("cannot limit the role " + role + " to single VMs; omit --role")
	case len(vms) > api.MaxGrantedVMs:
		return "", fmt.Errorf("cannot grant %d VMs: the limit is %d", len(vms), api.MaxGrantedVMs)
	}
	return api.RoleVMOperator, nil
}

// checkRights validates the rights that a command is about to give.
func checkRights(name string, rights api.Rights) error {
	err := rights.Validate()
	switch {
	case err == nil:
		return nil
	case rights.Role == "admin" && !rights.Until.IsZero():
		return fmt.Errorf("cannot add %s: %w; choose another role, or use --until never", name, err)
	}
	return fmt.Errorf("cannot add %s: %w", name, err)
}

// findGrantedVM returns the identity of the VM with a name or UUID.
func findGrantedVM(ctx context.Context, site *client.Client, ref string) (api.GrantedVM, error) {
	if strings.Trim(ref, ".") == "" { // it would change the path of the request
		return api.GrantedVM{}, fmt.Errorf("cannot use %q as the name of a VM", ref)
	}
	vm, err := site.VM(ctx, ref)
	if err != nil {
		return api.GrantedVM{}, err
	}
	if vm.State == api.VMCreating {
		return api.GrantedVM{}, fmt.Errorf("cannot grant VM %s: it is being created; repeat the command later", vm.Name)
	}
	return api.GrantedVM{ID: vm.ID, Name: vm.Name}, nil
}

func namesOfVMs(vms []api.GrantedVM) (names []string) {
	for _, vm := range vms {
		names = append(names, vm.Name)
	}
	return names
}

// describeRights returns rights as in "bob is now …", such as "vm-operator (till) of site shop until 2027-02-01 00:00
// CET". of names the site, and may be empty.
func describeRights(rights api.Rights, of string) string {
	text := rights.Role
	if len(rights.VMs) > 0 {
		text += " (" + strings.Join(namesOfVMs(rights.VMs), ", ") + ")"
	}
	if of != "" {
		text += " of site " + of
	}
	if !rights.Until.IsZero() {
		text += " until " + api.FormatUntil(rights.Until.Local())
	}
	return text
}

// endDateCell returns the cell of an end date in a table.
func endDateCell(until time.Time, ended bool) string {
	switch {
	case until.IsZero():
		return "-"
	case ended:
		return api.FormatUntil(until.Local()) + " (ended)"
	}
	return api.FormatUntil(until.Local())
}

// warnOfLostVMs reports the granted VMs that no longer exist. It reports nothing while OpenStack is unavailable.
func warnOfLostVMs(c *cobra.Command, site *client.Client, operators []api.Operator) {
	if !slices.ContainsFunc(operators, func(o api.Operator) bool { return len(o.VMs) > 0 && !o.Ended }) {
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
	defer cancel()
	all, err := site.VMs(ctx)
	if err != nil {
		return
	}
	for _, o := range operators {
		for _, granted := range o.VMs {
			if !o.Ended && !slices.ContainsFunc(all.Items, func(vm api.VM) bool { return vm.ID == granted.ID }) {
				fmt.Fprintf(c.ErrOrStderr(), "Warning: the VM %s of %s was deleted, or restored as a new VM; grant "+
					"the new one with --vm.\n", granted.Name, o.Name)
			}
		}
	}
}
