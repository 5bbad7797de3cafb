package command

import (
	"context"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/fault/catalogue"
	"roost/appliance/spec"
)

func alarmKindsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "kinds",
		Short: "List all kinds of alarms",
		Long: "List all kinds of alarms, with the values of your site if it answers. roost alarm explain has more about\n" +
			"each. To change limits and delays, set alarms in the site's configuration (roost site config --edit), or in that\n" +
			"of one host:\n\n" +
			"  alarms:\n" +
			"    filesystem-full: {limit: 90, worse: 97, after: 5m}\n" +
			"    link-unstable: {severity: warning, quiet: 1h}",
		Args: cli.Exact(0),
	}
	format := cli.WideFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		alarms := siteAlarms(c)
		kinds := catalogue.All()
		t := cli.Table{Head: []string{"ALARM", "SEVERITY", "UPDATES", "OFF", "TITLE"}, Wide: []string{"UPDATES"}}
		for i := range kinds {
			kinds[i], _ = catalogue.Of(alarms, kinds[i].ID)
			k := &kinds[i]
			t.Rows = append(t.Rows, []string{k.ID, k.Levels(), k.Updates(), dash(cli.Printable(k.Off)), kindTitle(k)})
		}
		t.Value = kinds
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}

// kindTitle marks kinds that nothing raises yet: an operator must not rely on them.
func kindTitle(k *catalogue.Kind) string {
	if k.Planned {
		return "(planned, not raised yet) " + k.Title
	}
	return k.Title
}

// siteAlarms returns how the site judges alarms, as far as it answers in time.
func siteAlarms(c *cobra.Command) (alarms spec.Alarms) {
	querySite(c, func(ctx context.Context, site *client.Client) ([]string, error) {
		config, err := site.SiteConfig(ctx, 0)
		if err == nil {
			alarms = config.Alarms
		}
		return nil, err
	})
	return alarms
}
