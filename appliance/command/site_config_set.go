package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/spec"
)

func siteConfigSetCommand() *cobra.Command {
	return editSiteSettings(&settingEdit{}, &cobra.Command{
		Use:   "set [PATH=VALUE...]",
		Short: "Change single settings of the site configuration",
		Long:  "Change single settings of the site configuration. " + sameAsFile + "\n\n" + setHelp,
		Example: "  roost site config set dns=10.77.0.53,10.77.0.54 updates.rate=20Mbit\n" +
			"  roost site config set 'updates.window={days: [sat], from: 22:00, to: 04:00}'\n" +
			"  roost site config set proxy.username=roost --from-file proxy.password=-",
	})
}

func siteConfigUnsetCommand() *cobra.Command {
	return editSiteSettings(&settingEdit{unset: true}, &cobra.Command{
		Use:     "unset PATH...",
		Short:   "Remove single settings of the site configuration",
		Long:    "Remove single settings of the site configuration. " + sameAsFile + "\n\n" + pathHelp,
		Example: "  roost site config unset updates.rate sysctl.vm.swappiness",
	})
}

func editSiteSettings(edit *settingEdit, c *cobra.Command) *cobra.Command {
	var change siteChange
	change.define(c)
	edit.define(c)
	c.Args = cobra.ArbitraryArgs
	c.ValidArgsFunction = cobra.NoFileCompletions
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if err := edit.parse(c, args); err != nil {
			return err
		}
		change.site, err = connect(c)
		if err != nil {
			return err
		}
		defer change.site.Close()
		have, err := change.current()
		if err != nil {
			return err
		}
		want, err := editedCopy(have, func(want *spec.SiteConfig) error { return edit.apply(want) })
		if err != nil {
			return err
		}
		if edit.setsMode {
			want.Firewall.NameMode()
		}
		return change.apply(want.AsEditOf(have))
	}
	return c
}
