package command

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/reference"
)

// Schema returns the roost schema command. recipe returns the builder's schema, which this package may not import.
func Schema(recipe func() ([]byte, error)) *cobra.Command {
	schemas := map[string]func() ([]byte, error){
		"site-file":   reference.SiteFileSchema,
		"site-config": reference.SiteConfigSchema,
		"host-config": reference.HostConfigSchema,
		"recipe":      recipe,
	}
	names := slices.Sorted(maps.Keys(schemas))
	return &cobra.Command{
		Use:   "schema FORMAT",
		Short: "Print the JSON Schema of a file format",
		Long: "Print the JSON Schema of a file format, for completion and validation in an editor. FORMAT is " +
			cli.Either(names) + ". The schema describes every field of this release.\n\n" +
			"Editors that use the YAML language server read the schema if the file begins with this line:\n\n" +
			"  # yaml-language-server: $schema=site-config.schema.json",
		Example: "  roost schema site-config > site-config.schema.json",
		Args:    cli.Exact(1),

		ValidArgsFunction: cli.FirstArg(cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp)),
		RunE: func(c *cobra.Command, args []string) error {
			generate := schemas[args[0]]
			if generate == nil {
				return cli.Usage(c, fmt.Errorf("cannot print schema %q: want %s", args[0], cli.Either(names)))
			}
			text, err := generate()
			if err == nil {
				_, err = c.OutOrStdout().Write(text)
			}
			return err
		},
	}
}
