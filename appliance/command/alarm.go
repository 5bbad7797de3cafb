package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

// Alarm returns the verbs for what is wrong on a site.
func Alarm() *cobra.Command {
	return Noun(
		"alarm", "Show what is wrong on a site, since when, and what to do",
		alarmListCommand(), alarmExplainCommand(), alarmAcknowledgeCommand(), alarmShelveCommand(),
		alarmUnshelveCommand(), alarmRaiseCommand(), alarmClearCommand(), alarmLogCommand(),
		alarmKindsCommand(), alarmDisableCommand(), alarmEnableCommand(),
	)
}

func alarmListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List what is wrong, the most severe first, with the command that helps",
		Long: "List what is wrong, the most severe first, with the command that helps. An alarm that follows from\n" +
			"another one, such as those of a host that is off, is left out, and so are shelved ones.",
		Example: "  roost alarm list\n  roost alarm list --all -o wide\n  roost alarm list --watch",
		Args:    Exact(0),
	}
	format := WideFlag(c)
	everywhere := allSitesFlag(c)
	all := c.Flags().Bool("all", false, "also list those left out, conditions that may become alarms, and what ended within a day")
	watch := c.Flags().BoolP("watch", "w", false, "print the list again after every change, until interrupted")
	c.MarkFlagsMutuallyExclusive("watch", allSites)
	c.RunE = func(c *cobra.Command, _ []string) error {
		table := func(alarms []api.Alarm) Table { return alarmTable(alarms, time.Now()) }
		if *everywhere {
			return atEverySite(c, *format, table, func(ctx context.Context, site *client.Client) ([]api.Alarm, error) {
				alarms, _, err := site.Alarms(ctx, *all)
				return alarms, err
			})
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		show := func() (int64, error) {
			alarms, revision, err := site.Alarms(c.Context(), *all)
			if err != nil {
				return 0, err
			}
			if len(alarms) == 0 && (*format == "table" || *format == "wide") {
				_, err := fmt.Fprintln(c.OutOrStdout(), "Nothing is wrong.")
				return revision, err
			}
			return revision, table(alarms).Print(c.OutOrStdout(), *format)
		}
		revision, err := show()
		if err != nil || !*watch {
			return err
		}
		return site.Watch(c.Context(), revision, []string{"alarm"}, func(api.Event) error {
			_, err := show()
			return err
		})
	}
	return c
}

func alarmTable(alarms []api.Alarm, now time.Time) Table {
	slices.SortStableFunc(alarms, func(a, b api.Alarm) int {
		return cmp.Or(
			cmp.Compare(order(a.State), order(b.State)), cmp.Compare(b.Severity.Rank(), a.Severity.Rank()),
			b.Began().Compare(a.Began()),
		)
	})
	t := Table{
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
			string(a.Severity), a.Label(), a.Name, state, roughly(now.Sub(a.Began())), a.ID, Printable(alarmProblem(a)),
			Printable(cmp.Or(a.Next, a.OwnRemedy, "roost alarm explain "+a.Kind)),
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

func order(s api.State) int {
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

// roughly returns a duration in its largest unit.
func roughly(d time.Duration) string {
	for _, unit := range []struct {
		name string
		size time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"m", time.Minute}} {
		if d >= 2*unit.size {
			return strconv.Itoa(int(d/unit.size)) + unit.name
		}
	}
	return strconv.Itoa(max(0, int(d/time.Second))) + "s"
}

func alarmAcknowledgeCommand() *cobra.Command {
	var mark api.Mark
	c := alarmVerb("acknowledge ALARM", "Tell others that you are working on an alarm",
		func(ctx context.Context, site *client.Client, alarm string) (*api.Alarm, error) {
			return site.Acknowledge(ctx, alarm, mark)
		})
	c.Long = "Tell others that you are working on an alarm. It stays in the list with your name, until it is over, gets\n" +
		"worse, or is raised again. ALARM is an id, a kind or the name of a custom alarm; worker-0/leak names its host."
	c.Example = "  roost alarm acknowledge disk-failing --note 'the new disk comes on Monday'"
	c.Flags().StringVar(&mark.Note, "note", "", "what you do about it")
	return c
}

func alarmShelveCommand() *cobra.Command {
	var mark api.Mark
	span := 8 * time.Hour
	c := alarmVerb("shelve ALARM", "Hide an alarm for a while",
		func(ctx context.Context, site *client.Client, alarm string) (*api.Alarm, error) {
			mark.Until = time.Now().Add(span)
			return site.Shelve(ctx, alarm, mark)
		})
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if span <= 0 || span > 30*24*time.Hour {
			return usage(c, errors.New("cannot shelve alarm: want a duration of at most 720h, for example --for 8h"))
		}
		return nil
	}
	c.Long = "Hide an alarm for a while, at most 30 days. It returns at once if it becomes critical, and still holds\n" +
		"back updates."
	c.Example = "  roost alarm shelve disk-worn --for 72h --note 'replaced at the next visit'"
	c.Flags().Var((*spanFlag)(&span), "for", "how long, such as 8h or 2d")
	c.Flags().StringVar(&mark.Note, "note", "", "why")
	return c
}

func alarmUnshelveCommand() *cobra.Command {
	return alarmVerb("unshelve ALARM", "Show a shelved alarm again",
		func(ctx context.Context, site *client.Client, alarm string) (*api.Alarm, error) {
			return site.Unshelve(ctx, alarm)
		})
}

// alarmVerb returns a verb that does something to one alarm, and prints it.
func alarmVerb(use, short string, do func(context.Context, *client.Client, string) (*api.Alarm, error)) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: Exact(1), ValidArgsFunction: first(alarms)}
	format := WideFlag(c)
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

// alarms completes the ids of alarms.
func alarms(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return ofSite(c, func(ctx context.Context, site *client.Client) (names []string, err error) {
		alarms, _, err := site.Alarms(ctx, true)
		for _, a := range alarms {
			names = append(names, cobra.CompletionWithDesc(a.ID, a.Label()+" on "+a.Name))
		}
		return names, err
	}), cobra.ShellCompDirectiveNoFileComp
}
