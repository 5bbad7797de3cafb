package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api/catalogue"
	"roost/appliance/cli"
	"roost/appliance/spec"
)

func alarmDisableCommand() *cobra.Command {
	var host, reason string
	c := &cobra.Command{
		Use:   "disable ALARM --reason TEXT",
		Short: "Disable an alarm kind for the site or for one host",
		Long: "Disable an alarm kind for the site or for one host. The setting is stored in the site or host " +
			"configuration. Security alarms and alarms that can become critical cannot be disabled. A disabled " +
			"alarm still blocks updates if the last copy of data is at risk.",
		Example:           "  roost alarm disable disk-worn --reason 'all disks are replaced in March' --host worker-0",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeAlarmKinds),
	}
	c.Flags().StringVar(&reason, "reason", "", "reason for disabling the alarm (required)")
	hostFlag(c, &host)
	if err := c.MarkFlagRequired("reason"); err != nil {
		panic(err) // the flag is defined above
	}
	c.RunE = func(c *cobra.Command, args []string) error { return setAlarmDisabled(c, args[0], host, reason) }
	return c
}

func alarmEnableCommand() *cobra.Command {
	var host string
	c := &cobra.Command{
		Use:               "enable ALARM",
		Short:             "Enable a disabled alarm kind for the site or for one host",
		Example:           "  roost alarm enable disk-worn --host worker-0",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeAlarmKinds),
	}
	hostFlag(c, &host)
	c.RunE = func(c *cobra.Command, args []string) error { return setAlarmDisabled(c, args[0], host, "") }
	return c
}

func hostFlag(c *cobra.Command, host *string) {
	c.Flags().StringVar(host, "host", "", "apply to this host only (default: the entire site)")
	cli.Offer(c, "host", completeHosts)
}

// setAlarmDisabled disables an alarm kind, or enables it if reason is empty.
func setAlarmDisabled(c *cobra.Command, kind, host, reason string) error {
	if _, known := catalogue.Get(kind); !known {
		return cli.Usage(c, fmt.Errorf("cannot change alarm: %w", catalogue.Unknown(kind)))
	}
	site, err := connect(c)
	if err != nil {
		return err
	}
	defer site.Close()
	ctx := c.Context()
	where := "the entire site"
	shared, err := site.SiteConfig(ctx, 0)
	if err != nil {
		return err
	}
	before := shared.Alarms[kind].Off
	if host == "" {
		shared.Alarms = withDisabled(shared.Alarms, kind, reason, false)
		_, err = site.ConfigureSite(ctx, shared)
	} else {
		where = "host " + host
		own, failed := site.Config(ctx, host)
		if failed != nil {
			return failed
		}
		_, differs := shared.Alarms[kind] // if so, the host needs an empty entry to override the site's
		before = own.Alarms[kind].Off
		own.Alarms = withDisabled(own.Alarms, kind, reason, differs)
		_, err = site.Configure(ctx, host, own)
	}
	if err != nil {
		return err
	}
	state := "on"
	if reason != "" {
		state = "off"
	}
	if before == reason {
		printUnchanged(c, "it was already "+state)
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "Alarm %s is %s for %s.\n", kind, state, where)
	return err
}

// withDisabled returns a copy of alarms with one kind disabled, or enabled if reason is empty. An entry that overrides
// nothing is removed unless keep is set.
func withDisabled(alarms spec.Alarms, kind, reason string, keep bool) spec.Alarms {
	out := spec.Alarms{}
	for id, change := range alarms {
		out[id] = change
	}
	change := out[kind]
	change.Off = reason
	out[kind] = change
	if change == (spec.AlarmKind{}) && !keep {
		delete(out, kind)
	}
	return out
}
