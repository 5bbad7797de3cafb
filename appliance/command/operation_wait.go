package command

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/follow"
)

func (n operationNoun) waitCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "wait ID",
		Short: "Wait until an operation has ended, and print its steps",
		Long: "Wait until an operation has ended, and print its steps. The exit status is 0 if it is done, and 1 " +
			"if it has failed, was canceled or is paused. The operation continues after Ctrl-C or a timeout.",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(n.complete(func(op api.Operation) bool { return !op.HasEnded() })),
	}
	var timeout cli.Duration
	c.Flags().Var(&timeout, "timeout", "time after which to stop waiting, such as 20m (default: none)")
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		server, err := n.connect(c)
		if err != nil {
			return err
		}
		defer server.Close()
		op, err := n.await(c, server, args[0], time.Duration(timeout))
		if err != nil {
			return err
		}
		if *format != "table" {
			if err := printOperation(c.OutOrStdout(), *format, op); err != nil {
				return err
			}
		}
		if err := checkResult(op); err != nil {
			return err
		}
		fmt.Fprintf(c.ErrOrStderr(), "Operation %s is done: %s.\n", op.ID, cli.Printable(operationTitle(*op)))
		return nil
	}
	return c
}

// checkResult returns an error unless the operation that [operationNoun.await] has returned is done.
func checkResult(op *api.Operation) error {
	switch {
	case op.State == api.Done:
		return nil
	case op.Code == api.CodePaused:
		return fmt.Errorf("operation %s (%s) is paused: %s", op.ID, operationTitle(*op), op.Blocker)
	case op.Code == api.CodeCanceled && op.Error == api.VMCanceled:
		return fmt.Errorf("operation %s (%s) was canceled", op.ID, operationTitle(*op))
	case op.Code == api.CodeCanceled || op.Canceled:
		return fmt.Errorf("operation %s (%s) was canceled: %s", op.ID, operationTitle(*op), op.Error)
	}
	return fmt.Errorf("operation %s (%s) has failed: %s", op.ID, operationTitle(*op), op.Error)
}

// await prints the steps of an operation, and returns it once it has ended or is paused.
func (n operationNoun) await(
	c *cobra.Command, server operationAPI, id string, timeout time.Duration,
) (op *api.Operation, err error) {
	options := follow.Options{
		Subject: "operation " + id, Hint: n.path + " wait " + id + cli.SiteFlag(c) + " follows it",
		Timeout: timeout, FailFirst: true, ShowElapsed: true,
	}
	err = follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		latest, err := server.Operation(ctx, id)
		if err != nil {
			return follow.Progress{}, err
		}
		op = latest
		if op.HasEnded() || op.Code == api.CodePaused {
			return follow.Progress{Done: true}, nil
		}
		return follow.Step(op.Describe()), nil
	})
	return op, err
}
