package command

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images/bytesize"
)

// Update returns the roost update command.
func Update() *cobra.Command {
	return cli.Noun("update", "Roll out releases to the hosts of a site",
		updateStartCommand(), updateStageCommand(), updateListCommand(), updateStatusCommand(),
		updatePauseCommand(), updateResumeCommand(), updateAbortCommand(), updateUndoCommand(), updateFinishCommand())
}

func changeUpdate(
	c *cobra.Command, args []string, format string,
	do func(*client.Client, context.Context, string) (*api.Update, error),
) error {
	site, err := connect(c)
	if err != nil {
		return err
	}
	u, err := do(site, c.Context(), append(args, "latest")[0])
	if err != nil {
		return err
	}
	return printUpdate(c, u, format)
}

// despiteFlag defines --despite, the alarm kinds that do not block an update.
func despiteFlag(c *cobra.Command, kinds *[]string) {
	c.Flags().StringSliceVar(kinds, "despite", nil, "alarm kinds that do not block the update")
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		for _, id := range *kinds {
			if _, known := catalogue.Get(id); !known {
				return cli.Usage(c, catalogue.Unknown(id))
			}
		}
		return nil
	}
	cli.Offer(c, "despite", func(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
		for _, k := range catalogue.All() {
			if k.Holds != "" {
				names = append(names, cobra.CompletionWithDesc(k.ID, k.Title))
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	})
}

// printUpdate prints an update, and reports on stderr why it is paused or waiting.
func printUpdate(c *cobra.Command, u *api.Update, format string) error {
	switch {
	case u.PausedBy != "":
		fmt.Fprintf(c.ErrOrStderr(), "update: paused by %s\n", cli.Printable(u.PausedBy))
	case u.State == api.Running && u.Reason != "":
		fmt.Fprintf(c.ErrOrStderr(), "update: %s\n", waitReason(u))
	}
	return updateTable(u).Print(c.OutOrStdout(), format)
}

const startFormat = "Mon 2 Jan 15:04 MST"

var timeInReason = regexp.MustCompile(`\w{3} \d+ \w{3} \d\d:\d\d [\w+-]+`)

// waitReason returns why an update waits. The site names the end of the wait in the window's time zone or in UTC, so
// that is converted to the zone of the table.
func waitReason(u *api.Update) string {
	var until time.Time
	for _, h := range byStart(u.Hosts) {
		if u.WaitsFor == api.WaitsForWindow && until.IsZero() {
			until = h.ExpectedStart
		}
	}
	if u.WaitsFor == api.WaitsForSoak {
		until = u.SoakUntil
	}
	if until.IsZero() {
		return cli.Printable(u.Reason)
	}
	return cli.Printable(timeInReason.ReplaceAllLiteralString(u.Reason, until.Local().Format(startFormat)))
}

// byStart returns the hosts in the order in which they started or are expected to, and then the others.
func byStart(hosts []api.HostUpdate) []api.HostUpdate {
	key := func(h api.HostUpdate) int64 {
		if start := startTime(h); !start.IsZero() {
			return start.UnixNano()
		}
		return math.MaxInt64
	}
	return slices.SortedStableFunc(slices.Values(hosts), func(a, b api.HostUpdate) int {
		return cmp.Compare(key(a), key(b))
	})
}

// startTime returns when a host started or is expected to start, or zero.
func startTime(h api.HostUpdate) time.Time {
	if h.State == "waiting" {
		return h.ExpectedStart
	}
	return h.Started
}

func updateTable(u *api.Update) cli.Table {
	t := cli.Table{
		Head:  []string{"UPDATE", "RELEASE", "STATE", "HOST", "HOST STATE", "PHASE", "REASON", "START", "DURATION"},
		Wide:  []string{"UPDATE"},
		Value: u,
	}
	planned := slices.ContainsFunc(u.Hosts, func(h api.HostUpdate) bool { return !h.ExpectedStart.IsZero() })
	if !u.DryRun && !planned && u.WaitsFor == "" && u.Canary == 0 { // no schedule to show
		t.Wide = append(t.Wide, "START", "DURATION")
	}
	release := u.Title()
	for _, h := range byStart(u.Hosts) {
		failure := dash(h.Note)
		if h.Failure != nil {
			failure = h.Failure.Reason
		}
		t.Rows = append(t.Rows, []string{
			u.ID, release, updateState(u), h.Name, h.State, phaseOf(h), failure, startOf(h), durationOf(h),
		})
	}
	for _, h := range u.LeftOut {
		t.Rows = append(t.Rows, []string{
			u.ID, release, updateState(u), h.Name, "excluded", "-", "runs " + h.Recipe, "-", "-",
		})
	}
	return t
}

// updateState returns the state of an update for a table. In the API, an aborted update is done.
func updateState(u *api.Update) string {
	if u.ReasonCode == api.CodeAborted {
		return string(api.Aborted)
	}
	return string(u.State)
}

// phaseOf returns the update phase of a host, with the downloaded size once it is fetched.
func phaseOf(h api.HostUpdate) string {
	phase := dash(string(h.Phase))
	if h.Phase == api.UpdateFetched && h.Written > 0 {
		phase += fmt.Sprintf(" (%d MiB)", h.Written>>20)
	}
	if h.Saved > 0 {
		phase += ", delta saves " + bytesize.Decimal(h.Saved)
	}
	return phase
}

// startOf returns when a host started or is expected to start, in this computer's time zone, and marks a canary.
func startOf(h api.HostUpdate) string {
	text := "-"
	switch {
	case !h.ExpectedStart.IsZero():
		text = "~" + h.ExpectedStart.Local().Format(startFormat)
	case h.State != "waiting" && !h.Started.IsZero():
		text = h.Started.Local().Format(startFormat)
	}
	if h.Canary {
		text += " (canary)"
	}
	return text
}

// durationOf returns how long the update of a host took or is expected to take.
func durationOf(h api.HostUpdate) string {
	switch {
	case (h.State == "waiting" || h.State == "running") && h.ExpectedSeconds > 0:
		return fmt.Sprintf("~%dm", h.Expected()/time.Minute)
	case h.State != "waiting" && !h.Started.IsZero() && h.Finished.After(h.Started):
		return h.Finished.Sub(h.Started).Round(time.Second).String()
	}
	return "-"
}
