package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"roost/appliance/command"
	labcommand "roost/appliance/lab/command"
)

// statuses documents the exit codes that scripts can rely on; report returns them.
const statuses = `Exit status of roost:

    0    success
    1    failure; the message says what failed, why, and what to do
    2    invalid command line, nothing was done: an unknown command or flag,
         a wrong number of arguments, a missing flag, or an invalid value
    3    with --all-sites: some sites did not answer; the answers of the
         others were printed
    130  interrupted by Ctrl-C or SIGTERM

roost lab exec returns the exit status of the program that it runs, or 128 plus
the signal's number if a signal ended the program.`

// report prints an error and returns the exit status.
func report(ctx context.Context, err error, stderr io.Writer) int {
	var usage *command.UsageError
	var program *labcommand.Ended
	var missing *command.Unanswered
	switch {
	case err == nil:
		return 0
	case errors.As(err, &program):
		return program.Status
	case errors.As(err, &usage):
		fmt.Fprintf(stderr, "roost: %s\nSee %s --help.\n", command.Printable(err.Error()), usage.Command.CommandPath())
		return 2
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		fmt.Fprintln(stderr, "roost: interrupted")
		return 130
	}
	fmt.Fprintf(stderr, "roost: %s\n", command.Printable(err.Error())) // it may hold what another machine answered
	if errors.As(err, &missing) {
		return 3
	}
	return 1
}
