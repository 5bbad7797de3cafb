package command

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// Receiver returns the roost receiver command.
func Receiver() *cobra.Command {
	return cli.Noun(
		"receiver", "Manage alarm receivers and heartbeat monitors",
		receiverListCommand(), receiverAddCommand(), receiverRemoveCommand(), receiverTestCommand(),
		receiverMIBCommand(),
	)
}

func receiverVerb(
	use, short string, do func(*client.Client, context.Context, string) (*api.Receiver, error),
) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeReceivers)}
	format := cli.WideFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		return printReceiver(c, *format)(do(site, c.Context(), args[0]))
	}
	return c
}

func printReceiver(c *cobra.Command, format string) func(*api.Receiver, error) error {
	return func(r *api.Receiver, err error) error {
		if err != nil {
			return err
		}
		t := receiverTable([]api.Receiver{*r})
		t.Value = r
		return t.Print(c.OutOrStdout(), format)
	}
}

func receiverTable(receivers []api.Receiver) cli.Table {
	t := cli.Table{
		Head: []string{"NAME", "TYPE", "ADDRESS", "MIN SEVERITY", "DELAYS", "LAST MESSAGE", "PROBLEM"},
		Wide: []string{"MIN SEVERITY", "DELAYS"}, Value: receivers,
	}
	for _, r := range receivers {
		last := "none yet"
		if !r.Delivered.IsZero() {
			last = ago(r.Delivered)
		}
		problem := dash(cli.Printable(r.Problem))
		if !r.PendingSince.IsZero() && r.Problem != "" {
			problem += ", since " + ago(r.PendingSince)
		}
		t.Rows = append(t.Rows,
			[]string{r.Name, r.Type, r.Address, dash(string(r.Severity)), delaysOf(&r), last, problem})
	}
	return t
}

// delaysOf returns the delays of a receiver in the syntax of --delay.
func delaysOf(r *api.Receiver) string {
	if r.Type == api.Heartbeat || r.Type == api.Alertmanager {
		return "-"
	}
	var list []string
	for _, severity := range []api.Severity{api.Critical, api.Major, api.Minor, api.Warning} {
		text := "daily"
		if d, single := r.Delay(severity); single {
			text = strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
		}
		if severity.Rank() >= r.Severity.Rank() {
			list = append(list, string(severity)+"="+text)
		}
	}
	return strings.Join(list, ",")
}
