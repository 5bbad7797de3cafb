package command

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/builder"
	"roost/builder/recipe"
	"roost/recipes"
)

// shippedRecipe is a built-in recipe or recipe part.
type shippedRecipe struct {
	Name        string `json:"name"`
	Description string `json:"description"`
}

// Recipe returns the roost recipe command.
func Recipe() *cobra.Command {
	return cli.Noun(
		"recipe",
		"List, show and copy the built-in recipes",
		recipeList(),
		recipeShow(),
		recipeCopy(),
	)
}

func recipeList() *cobra.Command {
	var parts bool
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the built-in recipes",
		Args:    cli.Exact(0),
		Long: "List the built-in recipes, which roost build accepts by name.\n\n" +
			"With --parts, list the parts that recipes are composed of. Your own recipes can include a part by " +
			"its name.",
	}
	format := cli.WideFlag(c)
	c.Flags().BoolVar(&parts, "parts", false, "list the parts that recipes include")
	c.RunE = func(c *cobra.Command, _ []string) error {
		names, partNames, err := recipe.ShippedNames(recipes.FS())
		if err != nil {
			return err
		}
		prefix := recipe.Shipped
		if parts {
			// Part names already include the prefix.
			names = partNames
			prefix = ""
		}
		list := make([]shippedRecipe, 0, len(names))
		width := 0
		for _, name := range names {
			width = max(width, len(name))
		}
		table := cli.Table{Head: []string{"NAME", "DESCRIPTION"}}
		for _, name := range names {
			text, err := recipe.Loader{Shipped: recipes.FS()}.Text(prefix + name)
			if err != nil {
				return err
			}
			r := shippedRecipe{Name: name, Description: recipe.Summary(text)}
			shown := r.Description
			if *format == "table" {
				shown = clip(shown, 80-width-2)
			}
			list = append(list, r)
			table.Rows = append(table.Rows, []string{r.Name, shown})
		}
		table.Value = list
		return table.Print(c.OutOrStdout(), *format)
	}
	return c
}

// clip truncates text to limit characters, at a word boundary.
func clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	text = text[:limit-1] // leave room for the ellipsis; descriptions are ASCII
	return strings.TrimRight(text[:strings.LastIndexByte(text, ' ')], " ,;:") + "…"
}

func recipeShow() *cobra.Command {
	return &cobra.Command{
		Use:               "show RECIPE",
		Short:             "Print a built-in recipe or part",
		Args:              cli.Exact(1),
		ValidArgsFunction: completeRecipes,
		Example:           "  roost recipe show edge\n  roost recipe show roost:parts/network.yaml",
		RunE: func(c *cobra.Command, args []string) error {
			text, err := recipe.Loader{Shipped: recipes.FS()}.Text(args[0])
			if err != nil {
				return err
			}
			_, err = c.OutOrStdout().Write(text)
			return err
		},
	}
}

func recipeCopy() *cobra.Command {
	return &cobra.Command{
		Use:               "copy RECIPE [FILE]",
		Short:             "Copy a built-in recipe to customize it",
		ValidArgsFunction: completeRecipes,
		Long: "Copy a built-in recipe and its lock, so that you can customize and build it. The copy still includes " +
			"the built-in parts. FILE defaults to RECIPE.yaml in the current directory. Existing files are not " +
			"overwritten.",
		Args: cli.Between(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			w := &builder.Builder{Shipped: recipes.FS()}
			file, err := w.Copy(args[0], append(args, "")[1])
			if err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(),
				"Wrote %s and %s.\nNext: change %s, then run roost lock %s and roost build %s\n",
				file, builder.LockPath(file), file, file, file)
			return nil
		},
	}
}

// completeRecipes completes the built-in recipes, and falls back to files.
func completeRecipes(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	names, _, _ := recipe.ShippedNames(recipes.FS()) // completion cannot report errors
	return names, cobra.ShellCompDirectiveDefault
}
