package command

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// Alarm returns the verbs for what is wrong on a site.
func Alarm() *cobra.Command {
	return cli.Noun(
		"alarm", "Show what is wrong on a site, since when, and what to do",
		alarmListCommand(), alarmExplainCommand(), alarmAcknowledgeCommand(), alarmShelveCommand(),
		alarmUnshelveCommand(), alarmRaiseCommand(), alarmClearCommand(), alarmLogCommand(),
		alarmKindsCommand(), alarmDisableCommand(), alarmEnableCommand(),
	)
}

// alarmVerb returns a verb that does something to one alarm, and prints it.
func alarmVerb(use, short string, do func(context.Context, *client.Client, string) (*api.Alarm, error)) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeAlarms)}
	format := cli.WideFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		a, err := do(c.Context(), site, args[0])
		if err != nil {
			return err
		}
		t := alarmTable([]api.Alarm{*a}, time.Now())
		t.Value = a
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}

func alarmTable(alarms []api.Alarm, now time.Time) cli.Table {
	slices.SortStableFunc(alarms, func(a, b api.Alarm) int {
		return cmp.Or(
			cmp.Compare(stateOrder(a.State), stateOrder(b.State)), cmp.Compare(b.Severity.Rank(), a.Severity.Rank()),
			b.Began().Compare(a.Began()),
		)
	})
	t := cli.Table{
		Value: alarms,
		Head:  []string{"SEVERITY", "ALARM", "ON", "STATE", "FOR", "ID", "PROBLEM", "NEXT"},
		Wide:  []string{"ON", "STATE", "ID"},
	}
	for _, a := range alarms {
		state := alarmState(a, now)
		if a.State == api.Ended || state != string(a.State) { // without the column, it would pass for a new alarm
			t.Wide = []string{"ON", "ID"}
		}
		t.Rows = append(t.Rows, []string{
			string(a.Severity), a.Label(), a.Name, state, roughly(now.Sub(a.Began())), a.ID, cli.Printable(alarmProblem(a)),
			cli.Printable(cmp.Or(a.Next, a.OwnRemedy, "roost alarm explain "+a.Kind)),
		})
	}
	return t
}

// alarmProblem returns the text of an alarm, with its host and the kinds of alarms that it hides.
func alarmProblem(a api.Alarm) string {
	text := a.Text
	if host, _, _ := strings.Cut(a.Name, "/"); strings.HasPrefix(a.Entity, "host/") && !strings.HasPrefix(text, host) {
		text = host + ": " + text
	}
	if len(a.Consequences) > 0 {
		text += " (causes " + strings.Join(a.Consequences, ", ") + ")"
	}
	return text
}

func stateOrder(s api.State) int {
	return slices.Index([]api.State{api.Standing, api.Pending, api.Ended}, s)
}

// alarmState returns why an alarm may need nobody now.
func alarmState(a api.Alarm, now time.Time) string {
	switch {
	case a.State != api.Standing:
		return string(a.State)
	case a.Cause != "":
		return "follows from " + a.Cause
	case a.Shelved != nil && now.Before(a.Shelved.Until):
		return "shelved until " + a.Shelved.Until.Local().Format("2006-01-02 15:04")
	case a.Acknowledged != nil:
		return "acknowledged by " + strings.TrimPrefix(a.Acknowledged.By, "operator/")
	case a.Unstable:
		return "unstable"
	}
	return string(a.State)
}
