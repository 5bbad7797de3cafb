package command

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func (n operationNoun) showCommand() *cobra.Command {
	c := &cobra.Command{
		Use:               "show ID",
		Short:             "Show the progress or the result of an operation",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(n.complete(func(api.Operation) bool { return true })),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		server, err := n.connect(c)
		if err != nil {
			return err
		}
		defer server.Close()
		op, err := server.Operation(c.Context(), args[0])
		if err != nil {
			return err
		}
		return printOperation(c.OutOrStdout(), *format, op)
	}
	return c
}

func printOperation(w io.Writer, format string, op *api.Operation) error {
	if format != "table" {
		return cli.Table{Value: op}.Print(w, format)
	}
	const layout = "2006-01-02 15:04:05"
	ended := ""
	cancelable := ""
	switch {
	case op.HasEnded():
		ended = op.Ended.Local().Format(layout)
	case op.Cancelable:
		cancelable = "yes"
	default:
		cancelable = "no"
	}
	columns := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, field := range [][2]string{
		{"ID", op.ID}, {"Kind", op.Kind}, {"Action", op.Action}, {"Subject", op.Subject}, {"By", op.By},
		{"Part of", op.PartOf}, {"State", op.Status()}, {"Step", op.Describe()}, {"Cancelable", cancelable},
		{"Started", op.Started.Local().Format(layout)}, {"Ended", ended},
		{"Duration", cli.ShortDuration(op.Duration(time.Now()))}, {"Error", op.Error},
	} {
		if field[1] != "" {
			fmt.Fprintf(columns, "%s:\t%s\n", field[0], cli.Printable(field[1]))
		}
	}
	return columns.Flush()
}
