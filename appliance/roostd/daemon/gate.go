package daemon

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"roost/appliance/manager/software"
)

// PrintGates runs the health gates of the running release once, and prints a line for each. It returns an error if any
// fails.
func PrintGates(ctx context.Context, out io.Writer) error {
	d, err := openDaemon("/", slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	gates := &software.Gates{
		System: d.machine, Controller: d.reachController,
		Component: func(name string) error { return readStatus(d.root, name) },
	}
	state, err := software.ReadState(d.state.Read)
	if err != nil {
		return err
	}
	list, err := d.gatesOf(state)
	if err != nil {
		return err
	}
	failed := 0
	for _, result := range gates.Check(ctx, list) {
		word := "holds"
		if !result.Passed {
			word = "fails: " + result.Output
			failed++
		}
		fmt.Fprintf(out, "%s %s\n", result.Name, word)
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d health gates fail", failed, len(list))
	}
	return nil
}
