package command

import (
	"context"

	"github.com/spf13/cobra"

	"roost/appliance/api/catalogue"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/spec"
)

func alarmKindsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "kinds",
		Short: "List all alarm kinds",
		Long: "List all alarm kinds, with your site's settings if it is reachable. Use roost alarm explain for " +
			"details.\n\n" +
			"To override thresholds and delays, set alarms in the site configuration (roost site config --edit) " +
			"or in a host's configuration:\n\n" +
			"  alarms:\n" +
			"    filesystem-full: {limit: 90, worse: 97, after: 5m}\n" +
			"    link-unstable: {severity: warning, quiet: 1h}",
		Args: cli.Exact(0),
	}
	format := cli.WideFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		alarms := siteAlarms(c)
		kinds := catalogue.All()
		t := cli.Table{Head: []string{"ALARM", "SEVERITY", "UPDATES", "DISABLED", "TITLE"}, Wide: []string{"UPDATES"}}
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

// kindTitle returns the title of a kind. It marks planned kinds, which operators must not rely on yet.
func kindTitle(k *catalogue.Kind) string {
	if k.Planned {
		return "(planned, not raised yet) " + k.Title
	}
	return k.Title
}

// siteAlarms returns the site's alarm overrides, or none if the site does not respond in time.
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
