package command

import (
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/builder"
	"roost/builder/lock"
)

// Lock returns the roost lock command.
func Lock() *cobra.Command {
	var flags builderFlags
	var update, expired bool
	c := &cobra.Command{
		Use:   "lock RECIPE",
		Short: "Resolve a recipe to exact packages, write its lock, and print the changes",
		Long: "Resolve a recipe to exact packages and write the lock file next to it. Packages keep their locked " +
			"versions if the recipe and the archive allow it; --update selects the newest version of each. Builds " +
			"only add the IDs of new accounts to the lock.\n\n" +
			"RECIPE is a file or the name of a built-in recipe. For a built-in recipe, the command only prints " +
			"the changes.",
		Args:              cli.Exact(1),
		ValidArgsFunction: completeRecipes,
		RunE: func(c *cobra.Command, args []string) error {
			return flags.work(c, func(w *builder.Builder) error {
				w.Expired = expired
				changes, err := w.Lock(c.Context(), args[0], update)
				if err != nil && len(changes) == 0 {
					return err
				}
				return errors.Join(lock.WriteDiff(c.OutOrStdout(), changes), err)
			})
		},
	}
	flags.add(c)
	c.Flags().BoolVar(&update, "update", false, "select the newest version of every package")
	c.Flags().BoolVar(&expired, "allow-expired", false,
		"accept expired package indexes, for a mirror that is intentionally frozen")
	return c
}
