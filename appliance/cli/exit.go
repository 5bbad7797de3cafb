package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
)

// ExitCodes documents the exit codes that scripts can rely on. [Report] returns them.
const ExitCodes = `Exit status of roost:

    0    success
    1    failure; the message states what failed, why, and the next step
    2    invalid command line, nothing was done: an unknown command or flag,
         a wrong number of arguments, a missing flag, or an invalid value
    3    with --all-sites or --fleet: some sites did not respond; the results
         of the others were printed
    4    with --fail-on: the release has such vulnerabilities; with
         roost site verify: a check has failed; with roost site check: a point
         is open or unknown; with a restore: it has ended, but not everything
         came back
    130  interrupted by Ctrl-C or SIGTERM; a second signal skips any cleanup

roost lab exec and roost host shell return the exit status of the program that
they run, or 128 plus the signal's number if a signal ended the program.`

// Report prints an error and returns the exit status.
func Report(ctx context.Context, err error, stderr io.Writer) int {
	var usage *UsageError
	var program *ExitError
	var partial *PartialError
	var findings *FindingsError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &program):
		return program.Status
	case errors.As(err, &usage):
		fmt.Fprintf(stderr, "roost: %s\nSee %s --help.\n", errorText(err), usage.Command.CommandPath())
		return 2
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		fmt.Fprintln(stderr, "roost: interrupted")
		return interruptedStatus
	}
	fmt.Fprintf(stderr, "roost: %s\n", errorText(err))
	// The error may be an effect of the interruption, such as an unanswered question.
	if ctx.Err() != nil {
		return interruptedStatus
	}
	if errors.As(err, &partial) {
		return 3
	}
	if errors.As(err, &findings) {
		return 4
	}
	return 1
}

// maxQuoted is the length in bytes above which an error shows only the start of a quoted value.
const maxQuoted = 2000

var quotedValue = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"`)

// errorText returns an error for a terminal. It may contain text from a remote peer, and quote input of any length.
func errorText(err error) string {
	return Printable(quotedValue.ReplaceAllStringFunc(err.Error(), func(value string) string {
		if len(value) <= maxQuoted {
			return value
		}
		return fmt.Sprintf(`%.80s..."`, value)
	}))
}

// ExitError carries the exit status of the program that roost lab exec or roost host shell ran. The program has
// printed its own errors, so roost prints nothing and exits with the same status. Other verbs report a failed
// subprocess as an ordinary error.
type ExitError struct {
	Status int // 128 plus the signal number if the program was killed, as in a shell
}

func (e *ExitError) Error() string { return fmt.Sprintf("exit status %d", e.Status) }

// FindingsError is the result of a check that ran completely, and found what the user asked it to fail on.
type FindingsError struct{ Text string }

func (e *FindingsError) Error() string { return e.Text }

// PartialError lists the sites that did not respond to a query with --all-sites. The results of the other sites were
// printed.
type PartialError struct {
	Sites   int // number of sites that were queried
	Missing []error
}

func (e *PartialError) Error() string {
	text := fmt.Sprintf("%d of %d sites did not respond:", len(e.Missing), e.Sites)
	for _, err := range e.Missing {
		text += "\n  " + err.Error()
	}
	return text
}
