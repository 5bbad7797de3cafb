package shell

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/creack/pty"

	"roost/appliance/api"
)

// quietTime is how long the output is still read after the shell has exited. A background process may keep it open.
const quietTime = 200 * time.Millisecond

var errDisconnected = errors.New("the connection has ended")

// session is an open shell.
type session struct {
	recorder *recorder
	terminal *os.File
	output   *json.Encoder
}

// Run serves one shell. It reads an [api.RemoteRequest] and then lines of [api.ShellInput], and writes lines of
// [api.Output]. Each write to journal is one entry of the recording. The goroutines that read the input and the
// terminal may outlast it, so the process must exit afterwards.
func Run(ctx context.Context, input io.Reader, output io.Writer, journal io.Writer) error {
	lines := json.NewDecoder(input)
	var request api.RemoteRequest
	if err := lines.Decode(&request); err != nil || request.Shell == nil {
		return errors.New("cannot read the request for a shell")
	}
	if err := request.Shell.Validate(); err != nil {
		return err
	}
	s := &session{recorder: &recorder{journal: journal}, output: json.NewEncoder(output)}
	opening := request.Actor + " opens a root shell"
	if request.Shell.Command != "" {
		opening += " for the command: " + request.Shell.Command
	}
	if err := s.recorder.note(opening); err != nil {
		return err
	}
	last := api.Output{}
	status, err := s.run(ctx, request.Shell, lines)
	if err != nil {
		last.End = err.Error()
	} else {
		last = api.Output{End: fmt.Sprintf("exit status %d", status), Status: &status}
	}
	noteErr := s.recorder.note("the shell has ended: " + last.End)
	_ = s.output.Encode(last) // fails only if the admin has disconnected
	return noteErr
}

// run returns the exit status of the shell, or the reason for which it has ended the shell.
func (s *session) run(ctx context.Context, request *api.ShellRequest, input *json.Decoder) (status int, err error) {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	limit := time.AfterFunc(request.Limit(), func() {
		end(fmt.Errorf("the time limit of %s was reached", request.Limit()))
	})
	defer limit.Stop()
	command := bash(ctx, request)
	s.terminal, err = pty.StartWithSize(command, windowSize(request.Size))
	if err != nil {
		return 0, fmt.Errorf("cannot start bash: %w", err)
	}
	defer s.terminal.Close()
	exited := make(chan struct{})
	go func() {
		_ = command.Wait() // its state has the result
		close(exited)
	}()
	go func() { end(s.copyInput(input)) }()
	if err := s.copyOutput(ctx, exited); err != nil {
		end(err)
	}
	<-exited
	if err := context.Cause(ctx); err != nil {
		return 0, err
	}
	if wait := command.ProcessState.Sys().(syscall.WaitStatus); wait.Signaled() {
		return 128 + int(wait.Signal()), nil
	}
	return command.ProcessState.ExitCode(), nil
}

// bash returns the shell's command, which gets a hangup when ctx ends.
func bash(ctx context.Context, request *api.ShellRequest) *exec.Cmd {
	command := exec.CommandContext(ctx, "/bin/bash", "--login")
	command.Dir = "/"
	command.Env = []string{
		"PATH=/usr/sbin:/usr/bin", "HOME=/root", "USER=root", "LANG=C.UTF-8", "HISTFILE=",
		"TERM=" + cmp.Or(request.Terminal, "dumb"),
	}
	if request.Command != "" { // not as an argument, which all users of the host can read
		command.Env = append(command.Env, "ROOST_COMMAND="+request.Command, "PAGER=cat", "SYSTEMD_PAGER=")
		command.Args = append(command.Args, "-c", `eval "$ROOST_COMMAND"`)
	}
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGHUP) }
	command.WaitDelay = 2 * time.Second
	return command
}

func windowSize(size api.TerminalSize) *pty.Winsize {
	return &pty.Winsize{Rows: cmp.Or(size.Rows, 24), Cols: cmp.Or(size.Columns, 80)}
}

// copyInput records the admin's input and types it, until the connection or the recording fails.
func (s *session) copyInput(lines *json.Decoder) error {
	for {
		var in api.ShellInput
		if err := lines.Decode(&in); err != nil {
			return errDisconnected
		}
		if in.Size != (api.TerminalSize{}) {
			_ = pty.Setsize(s.terminal, windowSize(in.Size)) // fails only if the shell has ended
		}
		if err := s.recorder.record(fromAdmin, in.Data); err != nil {
			return err
		}
		_, _ = s.terminal.Write(in.Data) // likewise
	}
}

// copyOutput sends a part without data, and then records and sends the output until it ends.
func (s *session) copyOutput(ctx context.Context, exited <-chan struct{}) error {
	if s.output.Encode(api.Output{}) != nil {
		return errDisconnected
	}
	parts := s.readTerminal(ctx)
	quiet := time.NewTimer(api.MaxShellTime)
	defer quiet.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-exited:
			exited = nil
		case <-quiet.C:
			if len(parts) == 0 {
				return nil
			}
		case data, open := <-parts:
			if !open {
				return nil
			}
			if err := s.recorder.record(fromShell, data); err != nil {
				return err
			}
			if s.output.Encode(api.Output{Data: data}) != nil {
				return errDisconnected
			}
		}
		if exited == nil {
			quiet.Reset(quietTime)
		}
	}
}

// readTerminal returns the parts of the output. The channel is closed when no process has the terminal open.
func (s *session) readTerminal(ctx context.Context) <-chan []byte {
	parts := make(chan []byte, 1)
	go func() {
		defer close(parts)
		for {
			buffer := make([]byte, 4096) // the size of the terminal's buffer
			n, err := s.terminal.Read(buffer)
			if err != nil {
				return
			}
			select {
			case parts <- buffer[:n]:
			case <-ctx.Done():
				return
			}
		}
	}()
	return parts
}
