package command

import (
	"bytes"
	"context"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/follow"
)

// listPause is the time between two requests for a list that grows with the site.
const listPause = 5 * time.Second

// pauseAfterChange returns the time until a list that has just changed may be read again. A short list thus shows
// states that last only a moment, and a long one does not saturate the link.
func pauseAfterChange(items int) time.Duration {
	return min(100*time.Millisecond+time.Duration(items)*25*time.Millisecond, listPause)
}

// listing is a list that a verb prints once or, with --watch, after each change.
type listing[T any] struct {
	changes *follow.Watch
	read    func(context.Context) (list T, revision int64, err error)
	// size returns the number of items.
	size func(T) int
	// print writes the list to the standard output.
	print func(T) error
	// equal reports whether two lists differ in nothing but the passing of time, as far as print shows them.
	equal func(a, b T) bool
}

func (l listing[T]) run(c *cobra.Command, watch bool) error {
	var shown *T
	options := follow.Options{FailFirst: true, MinPause: listPause, Watch: l.changes}
	return follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		list, revision, err := l.read(ctx)
		if err != nil {
			return follow.Progress{}, err
		}
		progress := follow.Progress{Done: !watch, Revision: revision}
		if shown == nil || !l.equal(*shown, list) {
			shown = &list
			progress.Pause = pauseAfterChange(l.size(list))
			progress.Failure = l.print(list)
		}
		return progress, nil
	})
}

// printAlike reports whether two tables have the same output in a format.
func printAlike(a, b cli.Table, format string) bool {
	var first, second bytes.Buffer
	if a.Print(&first, format) != nil || b.Print(&second, format) != nil {
		return false
	}
	return bytes.Equal(first.Bytes(), second.Bytes())
}
