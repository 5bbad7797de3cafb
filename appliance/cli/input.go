package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"runtime"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// input is a standard input whose reads end with an interruption.
type input struct {
	done   <-chan struct{}
	source io.Reader
	notice io.Writer // gets a notice before the first read; may be nil
}

func (in *input) Read(p []byte) (int, error) {
	if in.notice != nil {
		fmt.Fprintln(in.notice, "Reading from the terminal; end the input with "+endOfInput()+".")
		in.notice = nil
	}
	data, err := readUntil(in.done, func() ([]byte, error) {
		buffer := make([]byte, len(p)) // an abandoned read must not write to p
		n, err := in.source.Read(buffer)
		return buffer[:n], err
	})
	return copy(p, data), err
}

func endOfInput() string {
	if runtime.GOOS == "windows" {
		return "Ctrl-Z and Enter"
	}
	return "Ctrl-D"
}

// readUntil returns the result of read, or [context.Canceled] once done is closed. A read from a terminal or a pipe
// cannot be canceled, so it then ends with the process.
func readUntil(done <-chan struct{}, read func() ([]byte, error)) ([]byte, error) {
	select {
	case <-done:
		return nil, context.Canceled
	default:
	}
	type result struct {
		data []byte
		err  error
	}
	results := make(chan result, 1)
	go func() {
		data, err := read()
		results <- result{data, err}
	}()
	select {
	case r := <-results:
		return r.data, r.err
	case <-done:
		return nil, context.Canceled
	}
}

// RawInput returns the standard input as the process has it, for a program or a console that takes it over. All other
// code reads [cobra.Command.InOrStdin], which ends with an interruption.
func RawInput(c *cobra.Command) io.Reader {
	if in, ok := c.InOrStdin().(*input); ok {
		return in.source
	}
	return c.InOrStdin()
}

// Terminal returns the standard input if it is a terminal, or nil.
func Terminal(c *cobra.Command) *os.File {
	if in, ok := RawInput(c).(*os.File); ok && term.IsTerminal(int(in.Fd())) {
		return in
	}
	return nil
}
