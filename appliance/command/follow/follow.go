// Package follow is the one way in which a command waits for work that a site, a hub or a machine does. The command
// only describes how to read the progress; [Until] does the rest.
//
// Promises: a step is printed once, however often it is read; an outage, such as a failover or a restart, is reported
// and does not end the wait; denied access, a subject that is gone, and a failure of the work end it at once; after a
// timeout or Ctrl-C, the user learns that the work continues, and how to follow it; the rate of requests has a limit
// that does not depend on the number of events.
//
// The package is not part of [cli], because it needs the kinds of the API's errors.
package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/images/sleep"
)

// Options describe a wait. The zero value polls without a timeout.
type Options struct {
	// Subject names the work that continues without the command, such as "update 7". It is empty if nothing does.
	Subject string
	// Hint names the commands that show or end the work, one in a line.
	Hint string
	// Timeout limits the wait; 0 means no limit.
	Timeout time.Duration
	// The pause between two polls begins at MinPause (default: 100 ms), so that short work is not delayed. It grows by
	// a tenth of the time waited, up to MaxPause (default: 1 s, or MinPause if that is longer).
	MinPause, MaxPause time.Duration
	// Watch, if set, extends each pause until something has changed.
	Watch *Watch
	// FailFirst makes any error of the first poll final. It is for a command that has not reached the site before, so
	// that a wrong address is not taken for an outage.
	FailFirst bool
	// ShowElapsed begins each step with the time waited.
	ShowElapsed bool
}

// Progress is the state of the work that a poll has found.
type Progress struct {
	// Steps are the lines that describe the state, such as one for each host. Those that the previous poll did not
	// return are printed, unless they are empty.
	Steps []string
	// Done ends the wait with success.
	Done bool
	// Failure ends the wait with this error, whatever Done is.
	Failure error
	// Revision is the store revision that the poll has read, or 0. Events up to it cause no further poll.
	Revision int64
	// Pause, if set, replaces the pause that follows this poll.
	Pause time.Duration
}

// Step returns the progress of work that continues.
func Step(text string) Progress { return Progress{Steps: []string{text}} }

// Failed returns the progress of work that has failed.
func Failed(err error) Progress { return Progress{Failure: err} }

// Poll reads the progress once. Its error is that of a request, and usually means an outage; a failure of the work
// belongs in [Progress.Failure].
type Poll func(context.Context) (Progress, error)

// TimeoutError reports that the work was not complete within [Options.Timeout].
type TimeoutError struct {
	options Options
	last    string // most recent step, or the cause of an outage
}

func (e *TimeoutError) Error() string {
	text := "timed out after " + e.options.Timeout.String()
	if e.options.Subject != "" {
		text = fmt.Sprintf("timed out: %s is still running after %s", e.options.Subject, e.options.Timeout)
	}
	if e.last != "" {
		text += "; last known state: " + e.last
	}
	return text + indent(e.options.Hint)
}

// TimedOut reports whether an error is a [TimeoutError].
func TimedOut(err error) bool {
	_, ok := errors.AsType[*TimeoutError](err)
	return ok
}

// Until polls, at once and then repeatedly, until the work is done, and prints its progress to stderr. It returns the
// failure of the work, the error of a request that cannot succeed later, a [TimeoutError], or the error of ctx.
func Until(ctx context.Context, stderr io.Writer, options Options, poll Poll) error {
	within := ctx
	if options.Timeout > 0 {
		var cancel context.CancelFunc
		within, cancel = context.WithTimeout(ctx, options.Timeout)
		defer cancel()
	}
	f := &follower{options: options, stderr: stderr, began: time.Now()}
	ended, err := f.run(within, poll)
	switch {
	case ended:
		return err
	case ctx.Err() == nil:
		return &TimeoutError{options: options, last: cmp.Or(f.outage, f.last)}
	case options.Subject != "":
		subject := strings.ToUpper(options.Subject[:1]) + options.Subject[1:]
		fmt.Fprintln(stderr, cli.Printable(subject+" continues without this command."+indent(options.Hint)))
	}
	return ctx.Err()
}

// indent returns the lines of a hint, to be appended to a sentence.
func indent(hint string) string {
	if hint == "" {
		return ""
	}
	return strings.ReplaceAll("\n"+hint, "\n", "\n  ")
}

// follower is the state of one wait.
type follower struct {
	options Options
	stderr  io.Writer
	began   time.Time

	shown  map[string]bool // steps of the last successful poll
	last   string          // step that was printed last
	outage string          // last error of the current outage; empty if there is none
	causes []string        // causes of the current outage that have been reported
}

// run polls until the wait has a result, or else until ctx ends.
func (f *follower) run(ctx context.Context, poll Poll) (ended bool, err error) {
	changes := &subscription{watch: f.options.Watch}
	defer changes.close()
	for first := true; ctx.Err() == nil; first = false {
		progress, err := changes.poll(ctx, poll)
		switch {
		case ctx.Err() != nil && (err != nil || progress.Failure != nil): // the cause may be the end of ctx
			return false, nil
		case isFinal(err), err != nil && first && f.options.FailFirst:
			return true, err
		case err != nil:
			f.reportOutage(err)
			sleep.For(ctx, max(f.pause(), time.Second))
			continue
		}
		f.reportSteps(progress.Steps)
		if progress.Done || progress.Failure != nil {
			return true, progress.Failure
		}
		if err := changes.await(ctx, progress.Revision, cmp.Or(progress.Pause, f.pause())); err != nil {
			return true, err
		}
	}
	return false, nil
}

// isFinal reports whether a request cannot succeed later. A conflict is not final: it is the hub's response while a
// site has no link, as during the restart of its only controller.
func isFinal(err error) bool {
	return api.Denied.In(err) || api.NotFound.In(err) || api.Gone.In(err) || api.Invalid.In(err) ||
		api.NotAllowed.In(err)
}

func (f *follower) pause() time.Duration {
	shortest := cmp.Or(f.options.MinPause, 100*time.Millisecond)
	longest := cmp.Or(f.options.MaxPause, max(shortest, time.Second))
	return min(shortest+time.Since(f.began)/10, longest)
}

// reportOutage prints each cause of an outage once. All errors of the connection are one cause, because their texts
// vary with the address that was tried.
func (f *follower) reportOutage(err error) {
	f.outage = err.Error()
	cause := "connection"
	if problem, ok := errors.AsType[*api.Problem](err); ok {
		cause = string(problem.Kind)
	}
	if !slices.Contains(f.causes, cause) {
		f.causes = append(f.causes, cause)
		fmt.Fprintf(f.stderr, "warning: %s; retrying\n", cli.Printable(f.outage))
	}
}

func (f *follower) reportSteps(steps []string) {
	if f.outage != "" {
		fmt.Fprintln(f.stderr, "The connection is back.")
		f.outage = ""
		f.causes = nil
	}
	current := make(map[string]bool, len(steps))
	for _, step := range steps {
		current[step] = true
		if step == "" || f.shown[step] {
			continue
		}
		f.last = step
		if f.options.ShowElapsed {
			step = fmt.Sprintf("%6s  %s", cli.ShortDuration(time.Since(f.began)), step)
		}
		fmt.Fprintln(f.stderr, cli.Printable(step))
	}
	f.shown = current
}
