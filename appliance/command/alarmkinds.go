package command

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/client"
	"roost/appliance/fault/catalogue"
	"roost/appliance/spec"
)

// alarmKinds completes the names of kinds of alarms.
func alarmKinds(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
	for _, k := range catalogue.All() {
		names = append(names, cobra.CompletionWithDesc(k.ID, kindTitle(&k)))
	}
	return names, cobra.ShellCompDirectiveNoFileComp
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
	ofSite(c, func(ctx context.Context, site *client.Client) ([]string, error) {
		config, err := site.SiteConfig(ctx, 0)
		if err == nil {
			alarms = config.Alarms
		}
		return nil, err
	})
	return alarms
}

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
		Args: Exact(0),
	}
	format := WideFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		alarms := siteAlarms(c)
		kinds := catalogue.All()
		t := Table{Head: []string{"ALARM", "SEVERITY", "UPDATES", "OFF", "TITLE"}, Wide: []string{"UPDATES"}}
		for i := range kinds {
			kinds[i], _ = catalogue.Of(alarms, kinds[i].ID)
			k := &kinds[i]
			t.Rows = append(t.Rows, []string{k.ID, k.Levels(), k.Updates(), dash(Printable(k.Off)), kindTitle(k)})
		}
		t.Value = kinds
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}

func alarmExplainCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "explain ALARM",
		Short: "Explain a kind of alarm: what it means, and what to do",
		Long: "Explain a kind of alarm: what it means, and what to do. This needs no site; if yours answers, its own limits\n" +
			"and delays are shown.",
		Example:           "  roost alarm explain disk-failing",
		Args:              Exact(1),
		ValidArgsFunction: first(alarmKinds),
	}
	format := OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if _, known := catalogue.Get(args[0]); !known {
			return usage(c, fmt.Errorf("cannot explain: %w", catalogue.Unknown(args[0])))
		}
		kind, _ := catalogue.Of(siteAlarms(c), args[0])
		if *format != "table" {
			return Table{Value: kind}.Print(c.OutOrStdout(), *format)
		}
		_, err := fmt.Fprint(c.OutOrStdout(), kind.Explain())
		return err
	}
	return c
}

func alarmDisableCommand() *cobra.Command {
	var host, reason string
	c := &cobra.Command{
		Use:   "disable ALARM --reason TEXT",
		Short: "Switch a kind of alarm off, for the site or for one host",
		Long: "Switch a kind of alarm off, for the site or for one host. It is part of their configuration. What can become\n" +
			"critical, or is about security, cannot be switched off. Updates still wait for what endangers the last copy of data.",
		Example:           "  roost alarm disable disk-worn --reason 'all disks are replaced in March' --host worker-0",
		Args:              Exact(1),
		ValidArgsFunction: first(alarmKinds),
	}
	c.Flags().StringVar(&reason, "reason", "", "why nobody wants to hear of it")
	hostFlag(c, &host)
	if err := c.MarkFlagRequired("reason"); err != nil {
		panic(err) // it is defined above
	}
	c.RunE = func(c *cobra.Command, args []string) error { return switchAlarm(c, args[0], host, reason) }
	return c
}

func alarmEnableCommand() *cobra.Command {
	var host string
	c := &cobra.Command{
		Use:               "enable ALARM",
		Short:             "Switch a kind of alarm on again, for the site or for one host",
		Example:           "  roost alarm enable disk-worn --host worker-0",
		Args:              Exact(1),
		ValidArgsFunction: first(alarmKinds),
	}
	hostFlag(c, &host)
	c.RunE = func(c *cobra.Command, args []string) error { return switchAlarm(c, args[0], host, "") }
	return c
}

func hostFlag(c *cobra.Command, host *string) {
	c.Flags().StringVar(host, "host", "", "only on this host; the whole site when empty")
	Offer(c, "host", hosts)
}

// switchAlarm switches a kind off for a reason, or on without one.
func switchAlarm(c *cobra.Command, kind, host, reason string) error {
	if _, known := catalogue.Get(kind); !known {
		return usage(c, fmt.Errorf("cannot change alarm: %w", catalogue.Unknown(kind)))
	}
	site, err := connect(c)
	if err != nil {
		return err
	}
	defer site.Close()
	ctx, where := c.Context(), "the whole site"
	shared, err := site.SiteConfig(ctx, 0)
	if err != nil {
		return err
	}
	if host == "" {
		shared.Alarms = switched(shared.Alarms, kind, reason, false)
		_, err = site.ConfigureSite(ctx, shared)
	} else {
		where = "host " + host
		own, failed := site.Config(ctx, host)
		if failed != nil {
			return failed
		}
		_, differs := shared.Alarms[kind] // then an empty entry says that the host has it otherwise
		own.Alarms = switched(own.Alarms, kind, reason, differs)
		_, err = site.Configure(ctx, host, own)
	}
	if err != nil {
		return err
	}
	state := "on"
	if reason != "" {
		state = "off"
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "Alarm %s is %s for %s.\n", kind, state, where)
	return err
}

// switched returns alarms with one kind off for a reason, or on. An entry that changes nothing is removed unless it is
// kept.
func switched(alarms spec.Alarms, kind, reason string, keep bool) spec.Alarms {
	out := spec.Alarms{}
	for id, change := range alarms {
		out[id] = change
	}
	change := out[kind]
	change.Off = reason
	if out[kind] = change; change == (spec.AlarmKind{}) && !keep {
		delete(out, kind)
	}
	return out
}
