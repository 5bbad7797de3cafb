package command

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/configfile"
	"roost/appliance/spec"
	"roost/appliance/spec/document"
	"roost/appliance/spec/patch"
)

const fileRuleHelp = "A file changes the settings that it names, and null removes one. A list, or a choice " +
	"such as s3 or smb, is replaced whole. With --replace, the file is the entire configuration. In the editor, " +
	"deleting a line removes its setting. Omitted passwords are always kept. Removing a component or the last " +
	"SSH key, removing or moving a backup target, and weakening the firewall or diskEncryption need a confirmation."

// configuration is a *spec.SiteConfig or a *spec.Config.
type configuration[T any] interface {
	*T
	Patched(changes []byte) (*T, error)
	ClearSections(have *T)
}

// configFile is the flags --file and --replace.
type configFile struct {
	path    string
	replace bool
}

func (f *configFile) define(c *cobra.Command) {
	c.Flags().StringVar(&f.path, "file", "", "YAML or JSON file with the settings to change; - reads standard input")
	c.Flags().BoolVar(&f.replace, "replace", false, "also remove the settings that the file omits")
}

func (f *configFile) check(c *cobra.Command) error {
	if f.replace && f.path == "" {
		return cli.Usage(c, errors.New("--replace needs --file"))
	}
	return nil
}

// applyConfigFile reads a file, and passes to apply the request that it makes of the current configuration.
func applyConfigFile[T spec.Config | spec.SiteConfig, P configuration[T]](
	c *cobra.Command, f configFile, current func() (*T, error), apply func(*T) error,
) error {
	text, err := configfile.Read(c, f.path)
	if err != nil {
		return fmt.Errorf("cannot read configuration: %w", err)
	}
	return configfile.ApplyText(c, f.path, text, c.CommandPath(), func(want *T) error {
		have, err := current()
		if err != nil {
			return err
		}
		if hasNetworkDefaults(want) {
			fmt.Fprintln(c.ErrOrStderr(), networkDefaultsWarning)
		}
		if f.replace {
			P(want).ClearSections(have)
			return apply(want)
		}
		changes, err := document.ReadPatch[T](text)
		if err != nil {
			return err
		}
		want, err = P(have).Patched(changes)
		if err != nil {
			return err
		}
		warnOfEmptySections(c, have, changes)
		return apply(want)
	})
}

// networkDefaultsWarning is for a setting of release 0.4. Before the migration, it selects the meanings of network.
const networkDefaultsWarning = "Warning: networkDefaults has no effect once the site has migrated its defaults; " +
	"remove it then."

func hasNetworkDefaults(config any) bool {
	switch c := config.(type) {
	case *spec.SiteConfig:
		return c.NetworkDefaults != ""
	case *spec.Config:
		return c.NetworkDefaults != ""
	}
	return false
}

// warnOfEmptySections points out an empty section of a file whose author may expect it to remove the stored values.
func warnOfEmptySections(c *cobra.Command, have any, changes []byte) {
	text, _ := json.Marshal(have) // all of these are configurations, which always convert
	stored, _ := patch.Parse(text)
	named, _ := patch.Parse(changes)
	for _, path := range emptySections(stored, named) {
		fmt.Fprintf(c.ErrOrStderr(), "Warning: %s: {} keeps the section as it is; only null removes it.\n", path)
	}
}

// emptySections returns the paths of the sections, at any depth, that are empty in a patch and have stored values.
func emptySections(stored, changes patch.Object) (paths []string) {
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		section, isSection := changes[name].(patch.Object)
		values, _ := stored[name].(patch.Object)
		if isSection && len(section) == 0 && len(values) > 0 {
			paths = append(paths, name)
		}
		for _, below := range emptySections(values, section) {
			paths = append(paths, name+"."+below)
		}
	}
	return paths
}

// editedCopy returns a changed copy of a configuration.
func editedCopy[T spec.Config | spec.SiteConfig](have *T, change func(*T) error) (*T, error) {
	text, err := json.Marshal(have)
	if err != nil {
		return nil, err
	}
	want := new(T)
	if err := json.Unmarshal(text, want); err != nil {
		return nil, err
	}
	return want, change(want)
}

// reportDryRun prints a plan, and fails if the site would refuse the change from this user.
func reportDryRun(c *cobra.Command, plan *api.ConfigPlan, format string) error {
	if err := printPlan(c.OutOrStdout(), plan, format); err != nil {
		return err
	}
	if plan.Refusal != "" {
		return errors.New(cli.Printable(plan.Refusal))
	}
	return nil
}

// confirmPlan asks before a change that the site accepts only with a confirmation.
func confirmPlan(c *cobra.Command, yes bool, plan *api.ConfigPlan) error {
	switch {
	case plan.Releases != nil && len(plan.Removes) > 0:
		return cli.Confirm(c, yes, "Remove "+plan.DescribeRemovals()+", and let these hosts restart?")
	case plan.Releases != nil:
		return cli.Confirm(c, yes, "Apply the change, and let these hosts restart?")
	case len(plan.Removes) > 0:
		return cli.Confirm(c, yes, "Remove "+plan.DescribeRemovals()+"?")
	}
	return nil
}
