package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

// defaultOperations is the length of the list without --limit.
const defaultOperations = 50

func (n operationNoun) listCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the operations in progress, and then the recent ones",
		Long:    "List the operations in progress, and then the recent ones, each with the newest first. " + n.covers,
		Example: "  " + n.path + " list\n  " + n.path + " list --running --watch",
		Args:    cli.Exact(0),
	}
	var filter api.OperationFilter
	f := c.Flags()
	f.BoolVar(&filter.Running, "running", false, "show only the operations in progress")
	f.StringVar(&filter.Kind, "kind", "", "show only the operations of this kind")
	cli.Restrict(c, "kind", n.kinds...)
	f.StringVar(&filter.Subject, "subject", "", "show only this subject, with or without its prefix: vm/web or web")
	f.IntVar(&filter.Limit, "limit", defaultOperations, "greatest number of operations to show")
	watch := f.BoolP("watch", "w", false, "print the list again after every change, until interrupted")
	format := cli.WideFlag(c)
	everywhere := new(bool)
	if n.hasSites {
		everywhere = cli.AllSitesFlag(c)
		c.MarkFlagsMutuallyExclusive("watch", cli.AllSites)
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		if filter.Limit < 1 || filter.Limit > api.MaxOperations {
			return cli.Usage(c, fmt.Errorf("cannot use --limit %d: want 1 to %d", filter.Limit, api.MaxOperations))
		}
		if *everywhere {
			read := func(ctx context.Context, site *client.Client) ([]api.Operation, error) {
				all, err := site.Operations(ctx, filter)
				return api.RunningFirst(all), err
			}
			return printAllSites(c, *format, taskLog, read)
		}
		server, err := n.connect(c)
		if err != nil {
			return err
		}
		defer server.Close()
		return printOperations(c, server, filter, *format, *watch)
	}
	return c
}

// printOperations polls for a watch, because operations derive from records that a client cannot watch.
func printOperations(
	c *cobra.Command, server operationAPI, filter api.OperationFilter, format string, watch bool,
) error {
	var shown *[]api.Operation
	options := follow.Options{FailFirst: true, MinPause: 2 * time.Second}
	return follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		all, err := server.Operations(ctx, filter)
		if err != nil {
			return follow.Progress{}, err
		}
		progress := follow.Progress{Done: !watch}
		if shown != nil && slices.Equal(*shown, all) {
			return progress, nil
		}
		shown = &all
		if len(all) == 0 && (format == "table" || format == "wide") {
			_, progress.Failure = fmt.Fprintln(c.OutOrStdout(), "No operations.")
		} else {
			progress.Failure = taskLog(api.RunningFirst(all)).Print(c.OutOrStdout(), format)
		}
		return progress, nil
	})
}

func taskLog(operations []api.Operation) cli.Table {
	t := cli.Table{
		Head:  []string{"ID", "KIND", "ACTION", "SUBJECT", "BY", "STARTED", "DURATION", "STATE", "STEP OR ERROR"},
		Wide:  []string{"KIND", "BY", "DURATION"},
		Value: operations,
	}
	for _, op := range operations {
		t.Rows = append(t.Rows, []string{
			op.ID, op.Kind, cmp.Or(op.Action, op.Kind), op.Subject, dash(op.By),
			op.Started.Local().Format("2006-01-02 15:04"), cli.ShortDuration(op.Duration(time.Now())),
			op.Status(), dash(cmp.Or(op.Describe(), op.Error)),
		})
	}
	return t
}
