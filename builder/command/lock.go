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
	var flags workshopFlags
	var update, expired bool
	c := &cobra.Command{
		Use:   "lock RECIPE",
		Short: "Resolve a recipe to exact packages, write its lock, and print the changes",
		Long: "Resolve a recipe to exact packages and write its lock beside it. Packages keep their locked versions if\n" +
			"the recipe and the archive allow it; --update selects the newest version of each. Builds use the lock as it\n" +
			"is.\n\n" +
			"RECIPE is a file, or the name of a recipe that comes with roost. The lock of such a recipe is not changed: the\n" +
			"command only prints what would change.",
		Args:              cli.Exact(1),
		ValidArgsFunction: shippedRecipes,
		RunE: func(c *cobra.Command, args []string) error {
			return flags.work(c, func(w *builder.Workshop) error {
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
		"accept expired package indexes, for a mirror that is frozen on purpose")
	return c
}
