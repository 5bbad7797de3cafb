// Package subprocess runs a program to its end, and returns its messages in the error.
//
// Promises: a call returns at most five seconds after the program has exited, even if a child of the program keeps its
// output open. A command's own WaitDelay replaces that time.
//
// It is not for a program whose output is streamed, because the delay would cut off a slow reader.
package subprocess

import (
	"bytes"
	"cmp"
	"os/exec"
	"strings"
	"time"
)

const waitDelay = 5 * time.Second

// Error is the failure of a program. Its text does not name the program.
type Error struct {
	Err      error  // from package exec, such as an [exec.ExitError]
	Messages string // text that the program has printed, without surrounding space
}

func (e *Error) Error() string {
	if e.Messages == "" {
		return e.Err.Error()
	}
	return e.Err.Error() + ": " + e.Messages
}

func (e *Error) Unwrap() error { return e.Err }

// Output runs a command and returns its standard output. A failure is an [*Error] with its standard error.
func Output(command *exec.Cmd) ([]byte, error) {
	var stdout, stderr bytes.Buffer
	if err := run(command, &stdout, &stderr); err != nil {
		return nil, err
	}
	return stdout.Bytes(), nil
}

// Run runs a command whose output matters only if it fails. A failure is an [*Error] with both of its outputs.
func Run(command *exec.Cmd) error {
	var output bytes.Buffer
	return run(command, &output, &output)
}

func run(command *exec.Cmd, stdout, stderr *bytes.Buffer) error {
	command.Stdout = stdout
	command.Stderr = stderr
	command.WaitDelay = cmp.Or(command.WaitDelay, waitDelay)
	if err := command.Run(); err != nil {
		return &Error{Err: err, Messages: strings.TrimSpace(stderr.String())}
	}
	return nil
}
