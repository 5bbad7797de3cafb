package command

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/builder"
	"roost/builder/recipe"
	"roost/recipes"
)

// shippedRecipe is a recipe, or a part of recipes, that comes with roost.
type shippedRecipe struct {
	Name        string `json:"name"`
	Description string `json:"description"`
}

// Recipe returns the roost recipe command.
func Recipe() *cobra.Command {
	return cli.Noun(
		"recipe",
		"List, show and copy the recipes that come with roost",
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
		Short:   "List the recipes that come with roost",
		Args:    cli.Exact(0),
		Long: "List the recipes that come with roost. roost build takes them by name.\n\n" +
			"With --parts, list the parts that recipes are made of. Your own recipe can include a part by that name.",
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
			names, prefix = partNames, "" // they are called by their full names
		}
		list, width := make([]shippedRecipe, 0, len(names)), 0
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
			list, table.Rows = append(list, r), append(table.Rows, []string{r.Name, shown})
		}
		table.Value = list
		return table.Print(c.OutOrStdout(), *format)
	}
	return c
}

// clip shortens a text to so many characters, at the end of a word.
func clip(text string, most int) string {
	if len(text) <= most {
		return text
	}
	text = text[:most-1] // of which the mark takes the last; descriptions are ASCII
	return strings.TrimRight(text[:strings.LastIndexByte(text, ' ')], " ,;:") + "…"
}

func recipeShow() *cobra.Command {
	return &cobra.Command{
		Use:               "show RECIPE",
		Short:             "Print a recipe or a part that comes with roost",
		Args:              cli.Exact(1),
		ValidArgsFunction: shippedRecipes,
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
		Short:             "Copy a recipe that comes with roost, to change it",
		ValidArgsFunction: shippedRecipes,
		Long: "Copy a recipe that comes with roost, and its lock, so that you can change and build it. The copy includes\n" +
			"the parts that come with roost. FILE defaults to RECIPE.yaml in the current directory; existing files are not\n" +
			"overwritten.",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) < 1 || len(args) > 2 {
				return &cli.UsageError{Command: c, Err: errors.New("want " + c.UseLine())}
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			w := &builder.Workshop{Shipped: recipes.FS()}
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

// shippedRecipes completes the recipes that come with roost, and files where none matches.
func shippedRecipes(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	names, _, _ := recipe.ShippedNames(recipes.FS()) // there is nobody to tell
	return names, cobra.ShellCompDirectiveDefault
}
