package backupfile

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"
)

// contentPath is the pipe on which guestfish writes a file or an archive.
const contentPath = "/dev/fd/3"

// guestfish is a running guestfish. It exits at its first error.
type guestfish struct {
	command  *exec.Cmd
	input    io.WriteCloser
	output   *bufio.Reader
	content  *os.File // the other end of [contentPath]
	messages bytes.Buffer
	marker   string // ends the output of each command, and cannot be in a guest's text
}

func findGuestfish() (string, error) {
	if runtime.GOOS != "linux" {
		return "", errors.New("cannot read the files of a disk: libguestfs needs Linux; use a Linux computer, or " +
			"restore the disk with roost backup restore")
	}
	path, err := exec.LookPath("guestfish")
	if err != nil {
		return "", errors.New("cannot read the files of a disk: the program guestfish is missing; install the package " +
			"guestfish on Debian and Ubuntu, or libguestfs on Fedora")
	}
	return path, nil
}

// startGuestfish starts the program with the disks that some sockets serve.
func startGuestfish(ctx context.Context, program string, sockets []string) (*guestfish, error) {
	args := []string{"--ro", "--no-progress-bars", "--format=raw"}
	for _, socket := range sockets {
		args = append(args, "-a", "nbd://?socket="+socket)
	}
	g := &guestfish{command: exec.CommandContext(ctx, program, args...), marker: rand.Text()}
	g.command.Env = append(g.command.Environ(), "LIBGUESTFS_BACKEND=direct", "LC_ALL=C") // libvirt's user has no access
	g.command.Stderr = &g.messages
	g.command.WaitDelay = 5 * time.Second
	input, inputErr := g.command.StdinPipe()
	output, outputErr := g.command.StdoutPipe()
	content, writer, pipeErr := os.Pipe()
	if err := cmp.Or(inputErr, outputErr, pipeErr); err != nil {
		return nil, err
	}
	defer writer.Close()
	g.command.ExtraFiles = []*os.File{writer}
	g.input = input
	g.output = bufio.NewReader(output)
	g.content = content
	if err := g.command.Start(); err != nil {
		content.Close()
		return nil, fmt.Errorf("cannot start guestfish: %w", err)
	}
	return g, nil
}

// quote returns an argument as guestfish reads it, whatever its bytes are.
func quote(text string) string {
	var out strings.Builder
	for _, b := range []byte(text) {
		fmt.Fprintf(&out, `\x%02x`, b)
	}
	return `"` + out.String() + `"`
}

func (g *guestfish) send(command string, args ...string) {
	for _, arg := range args {
		command += " " + quote(arg)
	}
	fmt.Fprintln(g.input, command) // if it has exited, so has its output
}

// call runs a command, and returns its lines.
func (g *guestfish) call(command string, args ...string) (lines []string, err error) {
	g.send(command, args...)
	g.send("echo", g.marker)
	for {
		line, err := g.output.ReadString('\n')
		if err != nil {
			return nil, cmp.Or(g.wait(), errors.New("guestfish has ended early"))
		}
		line = strings.TrimSuffix(line, "\n")
		if line == g.marker {
			return lines, nil
		}
		lines = append(lines, line)
	}
}

// table runs a command that prints a key and a value on each line.
func (g *guestfish) table(command string, args ...string) (map[string]string, error) {
	lines, err := g.call(command, args...)
	out := map[string]string{}
	for _, line := range lines {
		key, value, _ := strings.Cut(line, ": ")
		out[key] = value
	}
	return out, err
}

// transfer runs the last command, which writes a path to [contentPath].
func (g *guestfish) transfer(command, path string, read func(io.Reader) error) error {
	g.send(command, path, contentPath)
	g.input.Close()
	err := read(g.content)
	if err == nil {
		_, err = io.Copy(io.Discard, g.content) // the padding of an archive
	}
	g.content.Close()
	failure := g.wait()
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return err // guestfish has only noticed the closed pipe
	}
	return cmp.Or(failure, err)
}

// wait ends the program, and returns its error. It may be called again.
func (g *guestfish) wait() error {
	g.input.Close()
	g.content.Close()
	if g.command.ProcessState != nil || g.command.Wait() == nil {
		return nil
	}
	parts := strings.Split(g.messages.String(), "libguestfs: error: ") // earlier ones were ignored
	text, _, _ := strings.Cut(parts[len(parts)-1], "To see full error messages")
	return errors.New(cmp.Or(strings.Join(strings.Fields(text), " "), "guestfish has "+g.command.ProcessState.String()))
}
