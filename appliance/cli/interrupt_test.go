package cli

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
)

func TestExecuteEndsWithInterruption(t *testing.T) {
	read := func(c *cobra.Command, _ []string) error {
		_, err := io.ReadAll(c.InOrStdin())
		return err
	}
	ignore := func(*cobra.Command, []string) error {
		time.Sleep(time.Minute)
		return context.Canceled
	}
	const interrupted = "roost: interrupted\n"
	for name, c := range map[string]struct {
		noun   *cobra.Command
		delay  time.Duration // from the interruption to the end
		stderr string
	}{
		"a read ends at once": {noun: Noun("noun", "", &cobra.Command{Use: "verb", RunE: read}), stderr: interrupted},
		"a command that ignores its context is abandoned": {
			noun:   Noun("noun", "", &cobra.Command{Use: "verb", RunE: ignore}),
			delay:  interruptGrace,
			stderr: interrupted,
		},
		"a cleanup is awaited": {
			noun:   CleansUp(Noun("noun", "", &cobra.Command{Use: "verb", RunE: ignore})),
			delay:  59 * time.Second,
			stderr: "roost: cleaning up; press Ctrl-C again to exit at once\n" + interrupted,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			stdin, writer := io.Pipe()
			defer writer.Close()
			var stderr strings.Builder
			root := &cobra.Command{Use: "roost", SilenceErrors: true, SilenceUsage: true}
			root.AddCommand(c.noun)
			root.SetIn(stdin)
			root.SetErr(&stderr)
			ctx, interrupt := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, interrupt)
			began := time.Now()
			status := Execute(ctx, root, []string{"noun", "verb"})
			delay := time.Since(began) - time.Second
			if status != 130 || delay != c.delay || stderr.String() != c.stderr {
				t.Errorf("%s: got status %d after %v, and %q", name, status, delay, &stderr)
			}
			time.Sleep(time.Minute) // an abandoned command must leave the bubble
		})
	}
}
