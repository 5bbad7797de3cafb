package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func (n operationNoun) cancelCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel an operation",
		Long: "Cancel an operation, if its current step allows that. It keeps running until it has cleaned up. A " +
			"rollout is aborted, and what it has updated stays updated.",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(n.complete(func(op api.Operation) bool { return op.Cancelable })),
	}
	var wait cli.Wait
	wait.Define(c, "wait until the operation has cleaned up")
	c.RunE = func(c *cobra.Command, args []string) error {
		server, err := n.connect(c)
		if err != nil {
			return err
		}
		defer server.Close()
		op, err := server.CancelOperation(c.Context(), args[0])
		if err == nil && wait.On && !op.HasEnded() {
			op, err = n.await(c, server, op.ID, wait.Timeout)
		}
		if err != nil {
			return err
		}
		title := cli.Printable(operationTitle(*op))
		switch {
		case op.State == api.Done:
			return fmt.Errorf("cannot cancel operation %s (%s): it was complete already", op.ID, title)
		case op.HasEnded():
			fmt.Fprintf(c.ErrOrStderr(), "Operation %s (%s) has ended: %s.\n", op.ID, title, cli.Printable(op.Error))
		default:
			fmt.Fprintf(c.ErrOrStderr(), "Operation %s (%s) is being canceled; %s wait %[1]s%[4]s follows it.\n",
				op.ID, title, n.path, cli.SiteFlag(c))
		}
		return nil
	}
	return c
}
