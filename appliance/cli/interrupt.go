package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
)

const (
	// interruptGrace is how long an interrupted command may take to return, unless it [CleansUp].
	interruptGrace = 3 * time.Second
	// exitDelay lets a prompt restore the terminal if the second signal follows the first at once.
	exitDelay = 100 * time.Millisecond

	interruptedStatus = 130

	// cleansUp is the annotation that [CleansUp] sets.
	cleansUp = "cleans-up"
)

// SignalContext returns a context that Ctrl-C or SIGTERM cancels. A second signal ends the process.
func SignalContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() { // it ends with the process
		<-signals
		cancel()
		<-signals
		time.Sleep(exitDelay)
		os.Exit(interruptedStatus)
	}()
	return ctx
}

// CleansUp declares that a command, or each one below it, may need long to undo or finish its work after an
// interruption. [Execute] then waits for it. It returns c.
func CleansUp(c *cobra.Command) *cobra.Command {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[cleansUp] = "true"
	return c
}

func isCleaningUp(c *cobra.Command) bool {
	return c != nil && (c.Annotations[cleansUp] != "" || isCleaningUp(c.Parent()))
}

// Execute runs the command that args select, prints its error, and returns the exit status; see [ExitCodes].
//
// A command needs no code of its own to end with ctx. Its reads from the standard input then fail, and if it does not
// return soon, as while it parses a large file, Execute abandons it. The caller must then end the process.
func Execute(ctx context.Context, root *cobra.Command, args []string) int {
	stderr := root.ErrOrStderr()
	in := &input{done: ctx.Done(), source: root.InOrStdin()}
	if Terminal(root) != nil {
		in.notice = stderr
	}
	root.SetIn(in)
	root.SetArgs(args)
	verb, _, _ := root.Find(args) // the execution reports an unknown command
	waits := isCleaningUp(verb)
	result := make(chan error, 1)
	go func() { result <- root.ExecuteContext(ctx) }()
	select {
	case err := <-result:
		return Report(ctx, err, stderr)
	case <-ctx.Done():
	}
	select {
	case err := <-result:
		return Report(ctx, err, stderr)
	case <-time.After(interruptGrace):
	}
	if !waits {
		return Report(ctx, ctx.Err(), stderr)
	}
	fmt.Fprintln(stderr, "roost: cleaning up; press Ctrl-C again to exit at once")
	return Report(ctx, <-result, stderr)
}
