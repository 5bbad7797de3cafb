package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func operatorRemoveCommand() *cobra.Command {
	var rootKey string
	remove := &cobra.Command{
		Use:     "remove OPERATOR",
		Aliases: []string{"rm"},
		Short:   "Revoke an operator's access and close their connections",
		Long: "Revoke an operator's access and close their connections. OPERATOR is a name, or the first digits of " +
			"a key fingerprint. The last admin cannot be removed.\n\n" +
			"Their kubeconfigs lose their rights, and their personal users in Ceph and OpenStack are deleted.\n\n" +
			retirementHelp,
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeOperators),
	}
	defineRootKey(remove, &rootKey)
	yes := remove.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	dryRun := remove.Flags().Bool("dry-run", false, "only show the effects")
	remove.RunE = func(c *cobra.Command, args []string) error {
		own, site, err := connectAsAdmin(c, rootKey)
		if err != nil {
			return err
		}
		defer site.Close()
		o, err := findOperator(c.Context(), site, args[0])
		if err != nil {
			return err
		}
		if *dryRun {
			fmt.Fprintf(c.OutOrStdout(), "%s would lose access to site %s.\n", o.Name, own.Site)
		}
		if err := confirmRetirement(c, o, *yes || *dryRun); err != nil || *dryRun {
			return err
		}
		o, err = site.RemoveOperator(c.Context(), o.Fingerprint)
		if err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "%s no longer has access to site %s.\n", o.Name, own.Site)
		printCredentials(c.OutOrStdout(), o)
		return nil
	}
	return remove
}

// findOperator returns the operator of a site with a name, or with the first digits of a key fingerprint.
func findOperator(ctx context.Context, site *client.Client, name string) (found *api.Operator, err error) {
	operators, err := site.Operators(ctx)
	if err != nil {
		return nil, err
	}
	for i, o := range operators {
		byKey := string(o.Fingerprint) == name || len(name) >= 8 && strings.HasPrefix(o.Fingerprint.Hex(), name)
		if o.Name != name && !byKey {
			continue
		}
		if found != nil {
			return nil, fmt.Errorf(
				"%q matches two operators, %s and %s; select one by its key",
				name,
				short(found.Fingerprint.Hex()),
				short(o.Fingerprint.Hex()),
			)
		}
		found = &operators[i]
	}
	if found == nil {
		return nil, fmt.Errorf("cannot find operator %q; roost operator list shows all", name)
	}
	return found, nil
}
