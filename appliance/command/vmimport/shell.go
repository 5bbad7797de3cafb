package vmimport

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
)

// maxText limits a definition, and the output of a command that reads no disk, in bytes.
const maxText = 4 << 20

// shell runs one command after the other in a POSIX shell on another host, over one connection of ssh.
type shell struct {
	input  io.Writer
	output *bufio.Reader
	marker string        // ends the output of a command, and then its status; no disk has it, because it is random
	stop   func() string // ends ssh, and returns its messages
}

// dial starts ssh, which reads the operator's configuration, and asks its questions on the terminal.
func dial(ctx context.Context, u *url.URL) (*shell, error) {
	args := []string{"-T", "-a", "-x", "-o", "ServerAliveInterval=15"}
	if user := u.User.Username(); user != "" {
		args = append(args, "-l", user)
	}
	if u.Port() != "" {
		args = append(args, "-p", u.Port())
	}
	lifetime, cancel := context.WithCancel(context.WithoutCancel(ctx))
	command := exec.CommandContext(lifetime, "ssh", append(args, "--", u.Hostname(), "sh")...)
	var messages text
	command.Stderr = &messages
	input, inputErr := command.StdinPipe()
	output, outputErr := command.StdoutPipe()
	// The shell then runs its traps, and ssh ends with it.
	command.Cancel = func() error { return errors.Join(input.Close(), output.Close()) }
	command.WaitDelay = 5 * time.Second
	if err := cmp.Or(inputErr, outputErr, command.Start()); err != nil {
		cancel()
		return nil, fmt.Errorf("%w; install OpenSSH's client", err)
	}
	s := &shell{input: input, output: bufio.NewReaderSize(output, 256<<10), marker: rand.Text()}
	s.stop = sync.OnceValue(func() string {
		cancel()
		_ = command.Wait() // the messages have the reason
		return lastLines(messages.String())
	})
	if _, err := s.text(ctx, "true"); err != nil { // this also discards what the login has printed
		return nil, cmp.Or(ctx.Err(), fmt.Errorf("%s; check that you can log in with ssh",
			cmp.Or(s.stop(), "ssh has ended")))
	}
	return s, nil
}

// Close ends the connection.
func (s *shell) Close() error {
	s.stop()
	return nil
}

// run runs a command, and copies its output to w. If w fails, the connection ends.
func (s *shell) run(ctx context.Context, w io.Writer, command string) error {
	defer context.AfterFunc(ctx, func() { s.stop() })()
	// If this fails, so does the read.
	fmt.Fprintf(s.input, `{ e=$({ %s; } 2>&1 >&3 </dev/null); s=$?; } 3>&1; echo %s; echo "$s $e"; echo %[2]s`+"\n",
		command, s.marker)
	var result text
	err := s.copyOutput(w)
	if err == nil {
		err = s.copyOutput(&result)
	}
	if err != nil {
		s.stop()
		return cmp.Or(ctx.Err(), err)
	}
	if status, messages, _ := strings.Cut(result.String(), " "); status != "0" {
		return errors.New(cmp.Or(lastLines(messages), "a command has ended with the status "+status))
	}
	return nil
}

// copyOutput copies up to the next marker.
func (s *shell) copyOutput(w io.Writer) error {
	end := []byte(s.marker + "\n")
	for {
		if _, err := s.output.Peek(len(end)); err != nil {
			return fmt.Errorf("%w to the source: %s", ErrDisconnected, cmp.Or(s.stop(), "ssh has ended"))
		}
		buffered, _ := s.output.Peek(s.output.Buffered())
		data, _, found := bytes.Cut(buffered, end)
		if !found {
			data = data[:len(data)-len(end)+1] // the rest may be the start of the marker
		}
		if _, err := w.Write(data); err != nil {
			return err
		}
		s.output.Discard(len(data))
		if found {
			s.output.Discard(len(end))
			return nil
		}
	}
}

// text returns the output of a command, without white space at its ends.
func (s *shell) text(ctx context.Context, command string) (string, error) {
	var out text
	err := s.run(ctx, &out, command)
	return strings.TrimSpace(out.String()), err
}

// digests returns the first word of each line of a command's output.
func (s *shell) digests(ctx context.Context, command string) (list []string, err error) {
	out, err := s.text(ctx, command)
	for line := range strings.Lines(out) {
		digest, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		list = append(list, digest)
	}
	return list, err
}

// atExit sets the command that the shell runs when the connection ends, however that happens.
func (s *shell) atExit(command string) {
	fmt.Fprintf(s.input, "trap %s EXIT; trap exit HUP PIPE\n", quote("{ "+command+"; } >/dev/null 2>&1"))
}

// quote returns words as arguments for a shell.
func quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return strings.Join(quoted, " ")
}

func numbers(list []int) string { return strings.Trim(fmt.Sprint(list), "[]") }

// lastLines returns the end of a program's messages as a part of a sentence.
func lastLines(messages string) string {
	lines := strings.FieldsFunc(messages, func(r rune) bool { return r == '\n' || r == '\r' })
	return strings.Trim(api.Sanitize(strings.Join(lines[max(0, len(lines)-2):], " "), 400), " .")
}

// text collects up to maxText bytes.
type text struct{ strings.Builder }

func (t *text) Write(p []byte) (int, error) {
	if t.Len()+len(p) > maxText {
		return 0, errors.New("it has more than 4 MiB of text")
	}
	return t.Builder.Write(p)
}
